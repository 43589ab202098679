// Fallback locations for a model that cannot be published (see fallback_save.hpp).
#include "run/fallback_save.hpp"

#include <filesystem>
#include <system_error>

#include <fmt/format.h>

#include "io/storage/remote_directory.hpp"
#include "io/storage/replacing.hpp"
#include "io/storage/storage.hpp"
#include "model/versions/succession.hpp"

namespace concerto {
namespace {

/// Returns a fallback path next to `model` or in the temporary directory, or an empty string if there is none.
std::string fallback_model_path(const std::filesystem::path& model, bool is_beside) {
  try {
    if (!is_beside) return storage::create_recovery_folder(std::filesystem::temp_directory_path() / "model").string();
    return storage::is_remote(model) ? "" : storage::unused_unpublished_path(model).string();
  } catch (const std::exception&) {
    return {};
  }
}

/// Tries the fallback locations in turn. Returns the path where the model was saved, or an empty string.
std::string save_to_fallback(const ModelTarget& target, const ModelWriteHooks& writing) {
  for (const bool is_beside : {true, false}) {
    std::string place = writing.run_on_first_worker([&] { return fallback_model_path(target.directory, is_beside); });
    if (place.empty()) continue;
    ModelTarget other(place);
    other.keeps_seen = target.keeps_seen;
    try {
      writing.write(other);
      return place;
    } catch (const Error& error) {
      if (!writing.is_shared(error)) throw;
      std::error_code not_empty;
      std::filesystem::remove(place, not_empty);
    }
  }
  return {};
}

}  // namespace

void publish_with_fallback(const Model& model, const ModelTarget& target, const ModelWriteHooks& writing,
                           const Log& log) {
  try {
    writing.write(target);
  } catch (const Error& error) {
    if (!writing.is_shared(error)) throw;
    // In an object store, the error itself says if the model was saved but not made current.
    const bool is_remote = storage::is_remote(target.directory);
    if (!writing.run_on_first_worker([&] { return !is_remote && is_in_place(model, target) ? "yes" : ""; }).empty())
      return log.warn(fmt::format("the new model is in place, but may not survive a power failure: {}", error.what()));
    if (!writing.run_on_first_worker([&] { return error.reason() == ErrorReason::kOutputKept ? "yes" : ""; }).empty())
      throw;
    const std::string place = save_to_fallback(target, writing);
    if (place.empty()) throw;
    const Error kept(error.code(), fmt::format("{}; the new model is kept in {}", error.message(), place),
                     error.where());
    writing.fail(kept.because(error.reason() == ErrorReason::kOther ? ErrorReason::kOutputKept : error.reason()));
  }
}

}  // namespace concerto
