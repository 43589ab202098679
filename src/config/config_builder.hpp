// Collects the keys that the user has set, and builds a `Config` from them.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "concerto/config/config.hpp"

#include "config/checks.hpp"
#include "config/value.hpp"

namespace concerto::config {

/// The keys that were set explicitly. A later value for a key replaces an earlier one.
class ConfigBuilder {
 public:
  [[nodiscard]] bool has(std::string_view key) const { return places_.contains(key); }

  /// Adds a key or a table. Throws Error{kBadInput} for an unknown name, or Error{kUnsupported} for one that this
  /// version does not support yet.
  void add(const Entry& entry);
  /// Works like `add`, but also marks the enclosing nested table as set, such as `data.split` for `data.split.test`.
  void add_with_table(const Entry& entry);
  /// Forgets a key, or a table with all its keys. Throws the same errors as `add` for an unknown name.
  void reset(const std::string& name, const std::string& where);

  /// Builds and validates the configuration, including the values that follow from other keys. `name` identifies the
  /// whole configuration in error messages.
  [[nodiscard]] Config build(ConfigUse use, std::string_view name) const;

 private:
  void remove(const std::string& name);

  std::vector<Entry> entries_;
  Places places_;
};

}  // namespace concerto::config
