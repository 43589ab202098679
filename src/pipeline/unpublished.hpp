// What a run does when writing its model fails, so that the training is not lost.
#pragma once

#include <functional>
#include <string>

#include "concerto/base/error.hpp"
#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

namespace concerto {

struct ModelWriting {
  /// Throws Error.
  std::function<void(const ModelTarget&)> write;
  /// Calls its argument on the first worker, and gives the result to all workers.
  std::function<std::string(const std::function<std::string()>&)> ask_first = [](const auto& ask) { return ask(); };
  /// Whether an error is known to all workers, so that they can go on together.
  std::function<bool(const Error&)> is_shared = [](const Error&) { return true; };
  /// Throws the error on all workers.
  // NOLINTNEXTLINE(bugprone-exception-copy-constructor-throws,cert-err60-cpp): Error is always thrown by value
  std::function<void(const Error&)> fail = [](const Error& error) { throw error; };
};

/// Writes the model to `target`. An error that comes when the model is already in place is only a warning. After any
/// other, this tries MODEL.unpublished and then the temporary directory, and fails with a message that names the place.
void publish_or_keep(const Model& model, const ModelTarget& target, const ModelWriting& writing, const Log& log);

}  // namespace concerto
