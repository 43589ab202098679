// The writing of a model by the ranks of a run (see model_writing.hpp).
#include "cluster/run/model_writing.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <map>
#include <optional>
#include <random>
#include <span>
#include <string>
#include <system_error>
#include <vector>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/checksum.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "cluster/run/output/distributed_upload.hpp"
#include "io/encryption/stored_file.hpp"
#include "model/file_write_plan.hpp"
#include "model/model_writer.hpp"
#include "model/version_files.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

constexpr const char* kTokenName = "token";

/// Where the directory is, and what proves that it is the same one. Zero-terminated texts.
struct Announcement {
  std::array<char, 4096> folder{};
  std::array<char, 64> token{};
};
static_assert(std::is_trivially_copyable_v<Announcement>);

std::string random_token() {
  std::random_device device;
  std::string token;
  for (int word = 0; word < 4; ++word) token += fmt::format("{:08x}", device());
  return token;
}

/// One rank's part.
class Writing {
 public:
  Writing(const Model& model, RankSteps& steps) : model_(model), steps_(steps) {}

  void stage(const ModelTarget& target);
  void find();
  void write_rows(const ShardPlan& plan, const ModelTarget& target);
  void commit();
  [[nodiscard]] WritingFacts facts() const {
    return {static_cast<Rank>((upload_ ? upload_->writers() : writers_).size()), is_writer_ || upload_.has_value()};
  }
  [[nodiscard]] fs::path folder() const { return announcement_.folder.data(); }

 private:
  [[nodiscard]] bool sees_folder() const;
  void open_files(StoredPlaces::Open open);

  const Model& model_;
  RankSteps& steps_;
  Announcement announcement_;
  bool is_writer_ = false;
  std::vector<Rank> writers_;
  std::optional<StagedModel> staged_;
  std::optional<DistributedUpload> upload_;
  std::vector<model::FileRecord> records_;
  std::vector<DistributedFiles::Store> stores_;  ///< by record
  std::map<std::size_t, StoredPlaces> places_;   ///< by record, for those in the staged folder
};

std::uint64_t bytes_of_piece(const model::FileRecord& file) {
  return file.piece_bytes > 0 ? file.piece_bytes : file.bytes;
}

/// Rank 0's. The path is absolute: others may work elsewhere.
void Writing::stage(const ModelTarget& target) {
  require_key_to_follow(target.directory, model_.key);
  staged_.emplace(target);
  const std::string folder = fs::absolute(staged_->folder()).string();
  if (folder.size() >= announcement_.folder.size()) throw Error(ErrorCode::kBadInput, "the path is too long", folder);
  const std::string token = random_token();
  write_file(staged_->folder() / kTokenName, token);
  folder.copy(announcement_.folder.data(), folder.size());
  token.copy(announcement_.token.data(), token.size());
}

bool Writing::sees_folder() const try {
  const fs::path token = folder() / kTokenName;
  return read_file(token) == announcement_.token.data() && access(token.c_str(), W_OK) == 0;
} catch (const Error&) {
  return false;
}

void Writing::find() {
  steps_.broadcast(0, std::as_writable_bytes(std::span(&announcement_, 1)));
  announcement_.folder.back() = announcement_.token.back() = '\0';
  is_writer_ = steps_.rank() == 0 || sees_folder();
  const std::vector<std::uint8_t> sees = all_gather_values(steps_, static_cast<std::uint8_t>(is_writer_));
  for (Rank rank = 0; rank < steps_.ranks(); ++rank) {
    if (sees[rank] != 0) writers_.push_back(rank);
  }
}

void Writing::open_files(StoredPlaces::Open open) {
  steps_.work_together([&] {
    if (!is_writer_ || (steps_.rank() == 0) != (open == StoredPlaces::Open::kMake)) return;
    for (std::size_t k = 0; k < records_.size(); ++k) {
      if (stores_[k]) continue;
      const model::FileRecord& file = records_[k];
      const std::uint64_t step = bytes_of_piece(file);
      const StoredPlaces& places =
          places_.try_emplace(k, folder() / file.name, file.bytes, step, model_.key, open).first->second;
      stores_[k] = [&places, step, sealed = std::vector<std::byte>()](std::uint64_t piece, auto bytes) mutable {
        places.write_at(piece * step, bytes, sealed);
      };
    }
  });
}

void Writing::write_rows(const ShardPlan& plan, const ModelTarget& target) {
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
    if (is_uploaded && !upload_) upload_.emplace(steps_, folder(), directory);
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

void Writing::commit() {
  std::error_code error;
  if (!fs::remove(staged_->folder() / kTokenName, error)) {
    throw Error(ErrorCode::kIo, "cannot remove: " + error.message(), (staged_->folder() / kTokenName).string());
  }
  staged_->commit(model_, records_);
}

}  // namespace

WritingFacts write_model_together(const Model& model, const ModelTarget& target, const ShardPlan& plan,
                                  Communicator& communicator, std::uint32_t membership, const WritingHooks& hooks) {
  RankSteps steps(communicator, membership, Purpose::kModelFiles);
  const bool is_first = communicator.rank() == 0;
  Writing writing(model, steps);
  steps.work_together([&] {
    if (is_first) writing.stage(target);
  });
  writing.find();
  if (hooks.on_staged) hooks.on_staged(writing.folder());
  writing.write_rows(plan, target);
  if (is_first && hooks.before_commit) hooks.before_commit();
  steps.work_together([&] {
    if (is_first) writing.commit();
  });
  return writing.facts();
}

}  // namespace concerto
