// The writing of a model by the ranks of a run (see model_writing.hpp).
#include "cluster/run/model_writing.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <span>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/checksum.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "io/encryption/file_cipher.hpp"
#include "io/encryption/stored_file.hpp"
#include "io/storage/object_writing.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "model/file_write_plan.hpp"
#include "model/model_writer.hpp"
#include "model/version_files.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

/// Returns the workers that pass true, in ascending order.
std::vector<Rank> ranks_where(RankSteps& steps, bool holds) {
  return gather_concatenated(steps, holds ? std::vector{steps.rank()} : std::vector<Rank>());
}

/// Writes files whose byte ranges are spread over the workers. A file consists of pieces of equal size, and each piece
/// is stored as a whole. A worker stores the pieces for which it has all bytes. It sends its other bytes, or all of
/// them if it cannot reach the files, to a worker that assembles the pieces.
class DistributedFiles {
 public:
  using Store = std::function<void(std::uint64_t piece, std::span<const std::byte> bytes)>;

  /// `writers` lists the positions of the workers that can write to the files, in ascending order. `steps` must outlive
  /// this object.
  DistributedFiles(RankSteps& steps, std::vector<Rank> writers)
      : steps_(&steps), writers_(std::move(writers)), outgoing_(steps.ranks()) {}

  /// Adds a file and returns its number. All workers must add the same files in the same order.
  std::size_t add(std::uint64_t size, std::uint64_t piece_bytes, Store store) {
    files_.push_back({size, piece_bytes, std::move(store)});
    return files_.size() - 1;
  }

  /// Writes bytes to a file. Call this from a task, or from the `Store` callback of an earlier file. It is fastest for
  /// consecutive ranges.
  void write(std::size_t file, std::uint64_t offset, std::span<const std::byte> bytes) {
    File& to = files_[file];
    while (!bytes.empty()) {
      if (offset != to.last.offset + to.last.bytes.size()) end_fragment(file);
      const std::uint64_t end = std::min(to.size, (offset / to.piece_bytes + 1) * to.piece_bytes);
      if (to.last.bytes.empty()) {
        to.last.offset = offset;
        to.last.bytes.reserve(end - offset);
      }
      const auto some = bytes.first(std::min<std::uint64_t>(bytes.size(), end - offset));
      to.last.bytes.insert(to.last.bytes.end(), some.begin(), some.end());
      bytes = bytes.subspan(some.size());
      offset += some.size();
      if (offset == end) end_fragment(file);
    }
  }

  /// Returns how many bytes a task should write.
  [[nodiscard]] std::uint64_t task_bytes() const noexcept {
    constexpr std::uint64_t kReceivedBytes = std::uint64_t{1} << 20U;
    return kReceivedBytes * writers_.size() / steps_->ranks();
  }

  /// Runs the tasks and returns when the files are completely stored. All workers call this together, each with its own
  /// tasks. Throws the errors of `RankSteps::work_together`.
  void run(std::span<const std::function<void()>> tasks) {
    std::vector<data::Message> received;
    for (bool goes_on = true; goes_on;) {
      steps_->work_together([&] {
        for (data::Message& message : received) {
          for (RecordDecoder reader(message); !reader.is_at_end();) {
            std::size_t file = 0;
            Fragment fragment;
            reader.read_trusted(file, fragment.offset, fragment.bytes);
            collect_fragment(files_[file], std::move(fragment));
          }
          message = data::Message();
        }
        for (; !tasks.empty() && outgoing_bytes_ < task_bytes(); tasks = tasks.subspan(1)) tasks.front()();
        for (std::size_t file = 0; tasks.empty() && file < files_.size(); ++file) end_fragment(file);
      });
      steps_->work_as_team([&](const data::Team& team) {
        goes_on = team.any(!tasks.empty() || outgoing_bytes_ > 0);
        outgoing_bytes_ = 0;
        if (goes_on) received = team.exchange(std::exchange(outgoing_, std::vector<data::Message>(team.size())));
      });
    }
    for (const File& file : files_) CONCERTO_CHECK(file.waiting.empty(), "the workers' ranges cover whole pieces");
  }

 private:
  /// A range of bytes within one of the fixed-size pieces in which a file is stored.
  struct Fragment {
    std::uint64_t offset = 0;
    std::vector<std::byte> bytes;
  };
  struct File {
    std::uint64_t size;
    std::uint64_t piece_bytes;
    Store store;
    Fragment last{};
    std::map<std::uint64_t, std::vector<Fragment>> waiting{};  ///< The received fragments of each incomplete piece.
  };

  void end_fragment(std::size_t file) {
    File& to = files_[file];
    const Fragment fragment = std::exchange(to.last, {});  // Otherwise each file would keep a buffer of a piece.
    if (fragment.bytes.empty()) return;
    const std::uint64_t piece = fragment.offset / to.piece_bytes;
    const bool is_whole = fragment.bytes.size() == std::min(to.piece_bytes, to.size - piece * to.piece_bytes);
    if (is_whole && std::ranges::binary_search(writers_, steps_->rank())) {
      to.store(piece, fragment.bytes);
    } else {
      append_fields(outgoing_[writers_[(piece + file) % writers_.size()]], file, fragment.offset, fragment.bytes);
      outgoing_bytes_ += fragment.bytes.size();
    }
  }

  static void collect_fragment(File& file, Fragment fragment) {
    const std::uint64_t piece = fragment.offset / file.piece_bytes;
    const std::uint64_t first = piece * file.piece_bytes;
    std::vector<Fragment>& fragments = file.waiting[piece];
    fragments.push_back(std::move(fragment));
    std::uint64_t size = 0;
    for (const Fragment& one : fragments) size += one.bytes.size();
    if (size < std::min(file.piece_bytes, file.size - first)) return;
    std::vector<std::byte> bytes(size);
    for (const Fragment& one : fragments) std::ranges::copy(one.bytes, &bytes[one.offset - first]);
    file.waiting.erase(piece);
    file.store(piece, bytes);
  }

  RankSteps* steps_;
  std::vector<Rank> writers_;
  std::deque<File> files_;
  std::vector<data::Message> outgoing_;
  std::uint64_t outgoing_bytes_ = 0;
};

/// Uploads the large files of a model to an object store, with each worker sending the parts that it has. Only the
/// small files pass through the first worker's staging folder.
///
/// Each file is assembled in two stages. First, fixed-size pieces of the model file are checksummed and encrypted,
/// which yields byte ranges of the stored object. Second, these ranges are assembled into the parts of its multipart
/// upload.
class DistributedUpload {
 public:
  /// Returns whether `directory` is remote and a file of this size is large enough for a joint upload.
  [[nodiscard]] static bool should_upload_jointly(const std::filesystem::path& directory, std::uint64_t bytes) {
    return storage::is_remote(directory) && bytes > storage::StoreLimits().min_part_bytes;
  }

  /// All workers call this together. The first worker has staged the rest of the remote `directory` in `staged`, and
  /// only its paths are used. Workers that cannot write to the object store send their bytes to those that can.
  DistributedUpload(RankSteps& steps, const std::filesystem::path& staged, const std::filesystem::path& directory)
      : steps_(&steps), staged_(staged) {
    const bool is_first = steps.rank() == 0;
    steps.work_together([&] {
      if (is_first) prefix_ = storage::reserve_prefix(staged, directory);
    });
    prefix_ = steps.text_of_first(prefix_.string());
    bool can_write = true;
    steps.work_together([&] {
      if (is_first) return;
      const std::string probe = storage::address_of(prefix_ / "probe");
      std::string upload;
      try {
        upload = storage::begin_multipart_upload(probe);
        // Uploading a part may need more permissions than starting an upload.
        (void)storage::put_part(probe, upload, 0, "test");
      } catch (const Error&) {
        can_write = false;
      }
      storage::abort_multipart_upload(probe, upload);
    });
    writers_ = ranks_where(steps, can_write);
    files_ = std::make_unique<DistributedFiles>(steps, writers_);
  }

  /// Removes the uploads unless they have been published. The staging folder must still exist.
  ~DistributedUpload() {
    if (steps_->rank() != 0) return;
    storage::ignoring_errors([&] {
      for (const ObjectUpload& object : objects_) storage::abort_multipart_upload(object.address, object.upload);
      storage::release_prefix(staged_);
    });
  }

  DistributedUpload(const DistributedUpload&) = delete;
  DistributedUpload& operator=(const DistributedUpload&) = delete;

  [[nodiscard]] DistributedFiles& files() noexcept { return *files_; }
  [[nodiscard]] const std::vector<Rank>& writers() const noexcept { return writers_; }
  /// Starts the upload of the file that was last added to `files()`, and returns the callback that stores its pieces.
  /// All workers call this together.
  [[nodiscard]] DistributedFiles::Store begin(const std::string& name, std::uint64_t bytes, std::uint64_t piece_bytes,
                                              const SharedKey& key) {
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

  /// Completes the uploaded objects. All workers call this together, after `files().run()`.
  void finish() {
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

 private:
  struct ObjectUpload {
    std::string address;
    std::uint64_t bytes = 0;
    std::string upload{};
    std::vector<std::string> tags{};  ///< The tags of the parts that this worker has uploaded.
  };

  RankSteps* steps_;
  std::filesystem::path staged_;
  std::filesystem::path prefix_;
  std::vector<Rank> writers_;
  std::unique_ptr<DistributedFiles> files_;
  std::deque<ObjectUpload> objects_;
};

constexpr const char* kTokenName = "token";

std::string random_token() {
  std::random_device device;
  std::string token;
  for (int word = 0; word < 4; ++word) token += fmt::format("{:08x}", device());
  return token;
}

bool can_write_beside(const fs::path& token_file, const std::string& token) try {
  return read_file(token_file) == token && access(token_file.c_str(), W_OK) == 0;
} catch (const Error&) {
  return false;
}

std::uint64_t bytes_of_piece(const model::FileRecord& file) {
  return file.piece_bytes > 0 ? file.piece_bytes : file.bytes;
}

/// One rank's part.
class Writing {
 public:
  Writing(const Model& model, RankSteps& steps) : model_(model), steps_(steps) {}

  void stage(const ModelTarget& target) {
    std::string token;
    steps_.work_together([&] {
      if (steps_.rank() != 0) return;
      require_key_to_follow(target.directory, model_.key);
      folder_ = fs::absolute(staged_.emplace(target).folder());  // Other workers may have other working directories.
      token = random_token();
      write_file(folder_ / kTokenName, token);
    });
    folder_ = steps_.text_of_first(folder_.string());
    token = steps_.text_of_first(token);
    is_writer_ = steps_.rank() == 0 || can_write_beside(folder_ / kTokenName, token);
    writers_ = ranks_where(steps_, is_writer_);
  }

  void write_rows(const ShardPlan& plan, const ModelTarget& target) {
    DistributedFiles spread(steps_, writers_);
    std::vector<model::FileWritePlan> files;
    steps_.work_as_team([&](const data::Team& team) {
      const auto share = [&](const TableShards& shards) {
        return data::OwnUsers::from_rows(team, owned_rows(shards, steps_.rank()), shards.rows);
      };
      files = model::plan_file_writes(model_, target.keeps_seen, share(plan.users),
                                      share(plan.items).rows(model_.items.rows()), spread.task_bytes());
    });
    const fs::path directory = steps_.text_of_first(
        (target.tag.empty() ? target.directory : target.directory / model::kVersionsFolder / target.tag).string());
    std::array<std::vector<std::function<void()>>, 2> tasks;  // for the staged folder, and for the upload
    stores_.resize(files.size());
    for (std::size_t k = 0; k < files.size(); ++k) {
      model::FileRecord& record = records_.emplace_back(files[k].record);
      const std::uint64_t step = bytes_of_piece(record);
      record.checksums.resize((record.bytes + step - 1) / step);
      const bool is_uploaded = DistributedUpload::should_upload_jointly(directory, record.bytes);
      if (is_uploaded && !upload_) upload_.emplace(steps_, folder_, directory);
      DistributedFiles& to = is_uploaded ? upload_.value().files() : spread;
      const std::size_t file = to.add(record.bytes, step, [this, k](std::uint64_t piece, auto bytes) {
        stores_[k](piece, bytes);
        records_[k].checksums[piece] = checksum(bytes);
      });
      if (is_uploaded) stores_[k] = upload_.value().begin(record.name, record.bytes, step, model_.key);
      for (const auto& task : files[k].tasks)
        tasks[is_uploaded ? 1 : 0].emplace_back(
            [&task, &to, file] { task(std::bind_front(&DistributedFiles::write, &to, file)); });
    }
    open_files(StoredPlaces::Open::kMake);
    open_files(StoredPlaces::Open::kExisting);
    spread.run(tasks[0]);
    steps_.work_together([&] {
      for (auto& [record, places] : places_) places.finish();
    });
    if (upload_) {
      upload_->files().run(tasks[1]);
      upload_->finish();
    }
    steps_.work_as_team([&](const data::Team& team) {
      for (model::FileRecord& file : records_) team.reduce(std::span(file.checksums));
    });
  }

  void commit() {
    std::error_code error;
    if (!fs::remove(folder_ / kTokenName, error)) {
      throw Error(ErrorCode::kIo, "cannot remove: " + error.message(), (folder_ / kTokenName).string());
    }
    staged_->commit(model_, records_);
  }

  [[nodiscard]] WritingFacts facts() const {
    return {static_cast<Rank>((upload_ ? upload_->writers() : writers_).size()), is_writer_ || upload_.has_value()};
  }
  [[nodiscard]] const fs::path& folder() const { return folder_; }

 private:
  void open_files(StoredPlaces::Open open) {
    steps_.work_together([&] {
      if (!is_writer_ || (steps_.rank() == 0) != (open == StoredPlaces::Open::kMake)) return;
      for (std::size_t k = 0; k < records_.size(); ++k) {
        if (stores_[k]) continue;
        const model::FileRecord& file = records_[k];
        const std::uint64_t step = bytes_of_piece(file);
        const StoredPlaces& places =
            places_.try_emplace(k, folder_ / file.name, file.bytes, step, model_.key, open).first->second;
        stores_[k] = [&places, step, sealed = std::vector<std::byte>()](std::uint64_t piece, auto bytes) mutable {
          places.write_at(piece * step, bytes, sealed);
        };
      }
    });
  }

  const Model& model_;
  RankSteps& steps_;
  fs::path folder_;
  bool is_writer_ = false;
  std::vector<Rank> writers_;
  std::optional<StagedModel> staged_;
  std::optional<DistributedUpload> upload_;
  std::vector<model::FileRecord> records_;
  std::vector<DistributedFiles::Store> stores_;  ///< by record
  std::map<std::size_t, StoredPlaces> places_;   ///< by record, for those in the staged folder
};

/// Rank 0 makes the staging folder with a token in it. The workers that can read the token are the writers.

}  // namespace

WritingFacts write_model_together(const Model& model, const ModelTarget& target, const ShardPlan& plan,
                                  Communicator& communicator, std::uint32_t membership, const WritingHooks& hooks) {
  RankSteps steps(communicator, membership, Purpose::kModelFiles);
  const bool is_first = communicator.rank() == 0;
  Writing writing(model, steps);
  writing.stage(target);
  if (hooks.on_staged) hooks.on_staged(writing.folder());
  writing.write_rows(plan, target);
  if (is_first && hooks.before_commit) hooks.before_commit();
  steps.work_together([&] {
    if (is_first) writing.commit();
  });
  return writing.facts();
}

}  // namespace concerto
