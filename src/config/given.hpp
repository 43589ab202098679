// Keys as they were given, one after the other, and the Config that they make.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "concerto/config/config.hpp"

#include "config/checks.hpp"
#include "config/value.hpp"

namespace concerto::config {

/// The given keys by name: later entries replace earlier ones.
class Given {
 public:
  [[nodiscard]] bool has(std::string_view key) const { return places_.contains(key); }

  /// Error{kBadInput, kUnsupported} for a name that no key or table has.
  void add(const Entry& entry);
  /// As add, and with data.split.test the table data.split is given too.
  void add_with_table(const Entry& entry);
  /// The key, or the table with its keys, is as if it had never been given. The errors of add.
  void reset(const std::string& name, const std::string& where);

  /// Assigned, checked, and with what follows from other keys. `name` stands for the whole in messages.
  [[nodiscard]] Config config(ConfigUse use, std::string_view name) const;

 private:
  void remove(const std::string& name);

  std::vector<Entry> entries_;
  Places places_;
};

}  // namespace concerto::config
