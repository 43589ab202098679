// Saves a model in a fallback location if writing it fails, so that the training is not lost.
#pragma once

#include <functional>
#include <string>

#include "concerto/base/error.hpp"
#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

namespace concerto {

struct ModelWriteHooks {
  /// Writes the model to a target. Throws Error on failure.
  std::function<void(const ModelTarget&)> write;
  /// Calls its argument on the first worker, and gives the result to all workers.
  std::function<std::string(const std::function<std::string()>&)> run_on_first_worker = [](const auto& ask) {
    return ask();
  };
  /// Returns whether all workers received this error, so that they can recover from it together.
  std::function<bool(const Error&)> is_shared = [](const Error&) { return true; };
  /// Throws the error on all workers.
  // NOLINTNEXTLINE(bugprone-exception-copy-constructor-throws,cert-err60-cpp): Error is always thrown by value
  std::function<void(const Error&)> fail = [](const Error& error) { throw error; };
};

/// Writes the model to `target`. An error that occurs after a local model is in place only causes a warning. Otherwise,
/// unless the model was already kept somewhere, this tries to save it as MODEL.unpublished (for a local target) and
/// then in the temporary directory, and throws an error that says where it was saved. The original error is rethrown if
/// that fails too, or if not all workers received it.
void publish_with_fallback(const Model& model, const ModelTarget& target, const ModelWriteHooks& writing,
                           const Log& log);

}  // namespace concerto
