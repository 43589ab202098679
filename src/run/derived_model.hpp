// Handles write conflicts for the commands that derive a new model from a saved one.
#pragma once

#include <functional>
#include <string>

#include "concerto/base/error.hpp"
#include "concerto/base/log.hpp"
#include "concerto/model/versions.hpp"

namespace concerto {

/// Calls `derive_and_save`, and repeats it if another writer replaced `source` in the meantime, for at most 100
/// attempts. Each such conflict means that another writer made progress. If `source` names a specific version, there is
/// no retry, because that version would still lack the other writer's change.
inline void repeat_while_superseded(const std::string& source, const Log& log,
                                    const std::function<void()>& derive_and_save) {
  constexpr int kMostAttempts = 100;
  const std::string version = split_reference(source).version;
  const bool follows_current = version.empty() || version == "current";
  const std::filesystem::path directory = split_reference(source).directory;
  if (!follows_current && is_model(directory) && model_folder(source) != model_folder(directory))
    log.warn(source + " is not the current version, so the result lacks the changes of later versions");
  for (int attempt = 1;; ++attempt) {
    try {
      return derive_and_save();
    } catch (const Error& error) {
      if (error.reason() != ErrorReason::kSuperseded || !follows_current || attempt == kMostAttempts) throw;
    }
    log.info(source + " was replaced in the meantime; starting again from the current model");
  }
}

}  // namespace concerto
