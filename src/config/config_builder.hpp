// Collects the keys that the user has set, and builds a `Config` from them.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/config/config.hpp"

#include "config/checks.hpp"
#include "config/parsing/value_kind.hpp"
#include "config/values.hpp"

namespace concerto::config {

/// The keys that were set explicitly. A later value for a key replaces an earlier one.
class ConfigBuilder {
 public:
  ConfigBuilder() = default;
  /// Collects the keys in `config.named` and those in which `config` differs from `defaults`.
  ConfigBuilder(Config config, Config defaults);

  [[nodiscard]] bool has(std::string_view key) const { return places_.contains(key); }

  /// Adds a key or a table. Throws Error{kBadInput} for an unknown name.
  void add(const Entry& entry);
  /// Works like `add`, but also marks the enclosing nested table as set, such as `data.split` for `data.split.test`.
  void add_with_table(const Entry& entry);
  /// Forgets a key, or a table with all its keys. Throws the same errors as `add` for an unknown name.
  void reset(const std::string& name, const std::string& where);

  /// If neither the objective nor `data.events` is set and the data has no values, selects implicit feedback and makes
  /// `model.auto` default to true. If the user enabled `model.auto`, it does so also for values such as quantities and
  /// prices. Returns a line for the log, or an empty string if nothing changed.
  std::string infer_objective(const std::function<ValueKind(const Config&)>& look);

  /// Throws Error{kBadInput} if `source`, a file or a program's configuration, sets the regularization or the learning
  /// rate, and model.defaults is not set. A tuned value suits only the other hyperparameters that it was tuned with.
  void require_choice_of_defaults(const ConfigBuilder& source) const;

  /// Returns a configuration with only the given values, without checking that they fit together.
  [[nodiscard]] Config assigned() const;

  /// Builds and validates the configuration, including the values that follow from other keys. `name` identifies the
  /// whole configuration in error messages.
  [[nodiscard]] Config build(ConfigUse use, std::string_view name) const;

 private:
  void remove(const std::string& name);

  std::vector<Entry> entries_;
  Places places_;
};

}  // namespace concerto::config
