// Records and compares manifest checksums, to detect that a model was replaced after it was read.
#include "model/lineage.hpp"

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "base/checksum.hpp"
#include "io/storage/storage.hpp"
#include "model/version_files.hpp"

namespace concerto {
namespace {

std::string lineage_key(const std::filesystem::path& directory) {
  return model::resolved_path(storage::is_remote(directory) ? directory : std::filesystem::absolute(directory))
      .string();
}

/// Returns the checksum of the current model's manifest, or nothing if there is no model or its manifest is damaged.
std::optional<std::uint64_t> current_digest(const std::filesystem::path& directory) {
  try {
    const std::string text = read_manifest(directory);
    return checksum(std::as_bytes(std::span(text)));
  } catch (const Error& error) {
    if (error.code() == ErrorCode::kIo) throw;
    // A model with another encryption key or a newer format is unreadable but different, so give it the checksum 0.
    return error.code() != ErrorCode::kCorrupt && is_model(directory) ? std::optional<std::uint64_t>(0) : std::nullopt;
  }
}

}  // namespace

std::shared_ptr<Lineage> Lineage::derived_from(const std::shared_ptr<Lineage>& parent) {
  auto lineage = std::make_shared<Lineage>();
  lineage->assign({parent ? parent->state().digests : Digests(), true});
  return lineage;
}

Lineage::State Lineage::state() const {
  const std::scoped_lock lock(mutex_);
  return state_;
}

void Lineage::assign(State state) {
  const std::scoped_lock lock(mutex_);
  state_ = std::move(state);
}

std::optional<std::uint64_t> Lineage::digest_at(const std::filesystem::path& directory) const {
  const Digests digests = state().digests;
  const auto found = digests.find(lineage_key(directory));
  return found == digests.end() ? std::nullopt : std::optional(found->second);
}

void Lineage::record_digest(const std::filesystem::path& directory, std::uint64_t digest) {
  const std::scoped_lock lock(mutex_);
  state_.digests[lineage_key(directory)] = digest;
}

void Lineage::record_current_digest(const std::filesystem::path& reference) {
  const std::filesystem::path directory = split_reference(reference).directory;
  if (const std::optional<std::uint64_t> digest = current_digest(directory)) record_digest(directory, *digest);
}

void Lineage::require_current(const std::filesystem::path& directory) const {
  const std::optional<std::uint64_t> read = digest_at(directory);
  if (!state().is_derived || !read || current_digest(directory).value_or(*read) == *read) return;
  throw Error(ErrorCode::kIo,
              "the model was replaced after it was read, and writing it now would undo that change; start again from "
              "the current model, or write to another path",
              directory.string())
      .because(ErrorReason::kSuperseded);
}

}  // namespace concerto
