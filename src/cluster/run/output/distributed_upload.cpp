// Implements `DistributedUpload` (see distributed_upload.hpp). Each file is assembled in two stages. First, fixed-size
// pieces of the model file are checksummed and encrypted, which yields byte ranges of the stored object. Second, these
// ranges are assembled into the parts of the object's multipart upload.
#include "cluster/run/output/distributed_upload.hpp"

#include "cluster/exchange/gathered_values.hpp"
#include "io/encryption/file_cipher.hpp"
#include "io/storage/object_writing.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"

namespace concerto {

bool DistributedUpload::should_upload_jointly(const std::filesystem::path& directory, std::uint64_t bytes) {
  return storage::is_remote(directory) && bytes > storage::StoreLimits().min_part_bytes;
}

DistributedUpload::DistributedUpload(RankSteps& steps, const std::filesystem::path& staged,
                                     const std::filesystem::path& directory)
    : steps_(&steps), staged_(staged) {
  const bool is_first = steps.rank() == 0;
  steps.work_together([&] {
    if (is_first) prefix_ = storage::reserve_prefix(staged, directory);
  });
  prefix_ = steps.text_of_first(prefix_.string());
  std::uint8_t can_write = 1;
  steps.work_together([&] {
    if (is_first) return;
    const std::string probe = storage::address_of(prefix_ / "probe");
    std::string upload;
    try {
      upload = storage::begin_multipart_upload(probe);
      // Uploading a part may need more permissions than starting an upload.
      (void)storage::put_part(probe, upload, 0, "test");
    } catch (const Error&) {
      can_write = 0;
    }
    storage::abort_multipart_upload(probe, upload);
  });
  const std::vector<std::uint8_t> all = all_gather_values(steps, can_write);
  for (Rank rank = 0; rank < steps.ranks(); ++rank) {
    if (all[rank] != 0) writers_.push_back(rank);
  }
  files_ = std::make_unique<DistributedFiles>(steps, writers_);
}

DistributedUpload::~DistributedUpload() {
  if (steps_->rank() != 0) return;
  storage::ignoring_errors([&] {
    for (const ObjectUpload& object : objects_) storage::abort_multipart_upload(object.address, object.upload);
    storage::release_prefix(staged_);
  });
}

DistributedFiles::Store DistributedUpload::begin(const std::string& name, std::uint64_t bytes,
                                                 std::uint64_t piece_bytes, const SharedKey& key) {
  const bool is_first = steps_->rank() == 0;
  ObjectUpload& object = objects_.emplace_back(ObjectUpload{storage::address_of(prefix_ / name)});
  std::shared_ptr<const FileCipher> cipher;
  std::uint64_t part_bytes = 0;
  steps_->work_as_team([&](const data::Team& team) {
    if (key && is_first) cipher = std::make_shared<const FileCipher>(key, piece_bytes);
    const CipherHeader header = team.gather(cipher ? cipher->header() : CipherHeader()).front();
    if (key && !is_first) cipher = std::make_shared<const FileCipher>(header, object.address);
    object.bytes = cipher ? cipher->stored_size(bytes) : bytes;
  });
  steps_->work_together([&] {
    if (!is_first) return;
    const storage::ExtendedRetryScope patience;
    object.upload = storage::begin_multipart_upload(object.address);
    part_bytes = storage::part_bytes_for(object.address, object.bytes);
  });
  object.upload = steps_->text_of_first(object.upload);
  part_bytes = all_gather_values(*steps_, part_bytes).front();
  object.tags.resize((object.bytes + part_bytes - 1) / part_bytes);
  const auto send = [&object](std::uint64_t part, std::span<const std::byte> content) {
    const storage::ExtendedRetryScope patience;
    object.tags[part] = storage::put_part(object.address, object.upload, part,
                                          {reinterpret_cast<const char*>(content.data()), content.size()});
  };
  const std::size_t file = files_->add(object.bytes, part_bytes, send);
  return [this, cipher, file, piece_bytes, bytes, sealed = std::vector<std::byte>()](
             std::uint64_t piece, std::span<const std::byte> plain) mutable {
    if (!cipher) return files_->write(file, piece * piece_bytes, plain);
    if (piece == 0) files_->write(file, 0, cipher->header().bytes);
    cipher->seal(piece, piece + 1 == cipher->chunk_count(bytes), plain, sealed);
    files_->write(file, cipher->chunk_offset(piece), sealed);
  };
}

void DistributedUpload::finish() {
  for (; !objects_.empty(); objects_.pop_front()) {
    ObjectUpload& object = objects_.front();
    steps_->work_as_team([&](const data::Team& team) {
      data::Message own;
      for (std::size_t part = 0; part < object.tags.size(); ++part) {
        if (!object.tags[part].empty()) append_fields(own, part, object.tags[part]);
      }
      for (const data::Message& message : team.gather(own)) {
        for (RecordDecoder reader(message); !reader.is_at_end();) {
          std::size_t part = 0;
          reader.read_trusted(part);
          reader.read_trusted(object.tags.at(part));
        }
      }
    });
    steps_->work_together([&] {
      const storage::ExtendedRetryScope patience;
      if (steps_->rank() == 0)
        storage::finish_multipart_upload(object.address, object.upload, object.tags, object.bytes);
    });
  }
}

}  // namespace concerto
