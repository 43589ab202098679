// `concerto prune STORE MODEL...`: deletes old events that every version of the models has learned.
#include <algorithm>
#include <ctime>

#include <fmt/format.h>

#include "concerto/base/delimited.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/versions.hpp"

#include "app/commands/commands.hpp"
#include "base/storage/storage.hpp"
#include "data/event_store/archive.hpp"
#include "data/event_store/interactions.hpp"
#include "data/text/times/times.hpp"
#include "recommend/histories.hpp"
#include "setup/json_text.hpp"
#include "setup/provenance.hpp"

namespace concerto {
namespace {

/// How far the versions of the models have learned the event store, and how they interpret events.
struct LearningProgress {
  EventPosition position = EventStore::kEnd;  ///< The position up to which all versions have learned the store.
  std::string oldest;                         ///< The model version that has learned the fewest events.
  /// The distinct rules by which the versions convert events to values. The first is that of the first MODEL argument.
  std::vector<EventValues> values;
};

LearningProgress find_learning_progress(EventStore& store, const std::vector<std::string>& models) {
  LearningProgress learners;
  std::set<std::string> settings;
  const auto add = [&](const std::string& model) {
    const std::string manifest = read_manifest(model);
    const EventPosition position =
        store.bounds(store.model_cursor(event_cursors_of(json_object(manifest, "/trained")))).common;
    if (position < learners.position) std::tie(learners.position, learners.oldest) = std::tie(position, model);
    Model rules;
    rules.config_json = json_object(manifest, "/config");
    const auto is_integer = [&](const char* key) {
      return json_string_at(manifest, key).value_or("string") != "string";
    };
    const bool has_ratings = json_string_at(rules.config_json, "/model/objective") == "explicit";
    const EventValues::IntegerIds ids{is_integer("/user_id_type"), is_integer("/item_id_type")};
    const std::string setting =
        fmt::format("{} {} {} {}", entry_rules(rules, std::nullopt).events, has_ratings, ids.users, ids.items);
    if (settings.insert(setting).second)
      learners.values.emplace_back(entry_rules(rules, std::nullopt), has_ratings, ids);
  };
  for (const std::string& model : models) {
    require_model(model, "MODEL");
    add(model);
    if (!has_versions(model)) continue;
    for (const std::string& name : version_names(model)) {
      try {
        add(fmt::format("{}@{}", model, name));
      } catch (const Error&) {  // The version may have been removed in the meantime.
        if (std::ranges::count(version_names(model), name) > 0) throw;
      }
    }
  }
  return learners;
}

/// Writes the pruned events to the CSV file that --out names.
class PrunedCsv {
 public:
  PrunedCsv(const std::string& path, const EventValues& values) : file_(require_new_file(path)), values_(values) {}

  void add(const StoredEvent& event) {
    constexpr std::size_t kBufferBytes = 1U << 20U;
    lines_ +=
        fmt::format("{},{},{},{},{}\n", delimited_field(event.user, ','), delimited_field(event.item, ','),
                    delimited_field(event.type, ','), event.value.value_or(values_.value_of(event).value_or(1.0F)),
                    event.time / data::kTicksPerSecond);
    if (lines_.size() > kBufferBytes) file_.write(std::string_view(std::exchange(lines_, {})));
  }

  void commit() {
    file_.write(std::string_view(lines_));
    file_.commit();
  }

 private:
  static std::string require_new_file(const std::string& path) {
    require_file_target(path, "--out");
    if (!storage::is_present(path)) return path;
    throw Error(ErrorCode::kBadInput,
                "the file exists, and may have events that were pruned before; choose another name", path);
  }

  StagedFile file_;
  const EventValues& values_;
  std::string lines_ = "user,item,event,value,time\n";
};

}  // namespace

void run_prune(const PruneArguments& arguments, Console& console) {
  const double age =
      arguments.older_than == "0" ? 0.0 : std::min(parse_duration(arguments.older_than, "--older-than"), 1e12);
  EventStore store(arguments.store);
  const LearningProgress learners = find_learning_progress(store, arguments.models);
  const EventPosition old =
      store.last_position_received_by(std::time(nullptr) - static_cast<std::int64_t>(age), learners.position);
  const EventState before = store.read({}, 0, {});
  std::optional<PrunedCsv> csv;
  std::optional<ArchiveWriter> archive;
  if (!arguments.out.empty()) csv.emplace(arguments.out, learners.values.front());
  if (!arguments.archive.empty() && old > before.pruned) archive.emplace(arguments.archive, store, before.pruned, old);
  EventPosition last = old;
  std::uint64_t count = 0;
  const auto add = [&](const StoredEvent& event) {
    if (before.erasures.contains(event.user)) return;
    const auto has_skipped = [&event](const EventValues& one) { return !one.why_not_trainable(event).empty(); };
    if (!csv && !archive && std::ranges::any_of(learners.values, has_skipped))
      last = std::min(last, event.position - 1);
    if (event.position <= last) ++count;
    if (csv) csv->add(event);
    if (archive) archive->add(event);
  };
  const EventState state = store.read({before.pruned}, old, add, EventStore::Merges::kNew);
  if (state.pruned != before.pruned)
    throw Error(ErrorCode::kIo, "another process has pruned the store meanwhile; try again", store.address());
  if (csv && count > 0) csv->commit();
  if (archive && count > 0) archive->commit();
  store.prune(count > 0 ? last : 0);
  if (last < old)
    console.log.warn(
        fmt::format("{}: a model could not use event {}, so it and the later ones stay; pass --out or "
                    "--archive to save and prune them",
                    store.address(), last + 1));
  console.begin_summary();
  if (console.is_quiet) return;
  console.out << fmt::format("pruned {} events", count);
  if (last == old && old < std::min(learners.position, state.head))
    console.out << "; the others are newer than " << arguments.older_than;
  if (last == learners.position && last < state.head)
    console.out << "; " << learners.oldest << " has not learned the others from this store"
                << (arguments.archive.empty()
                        ? "; update it, or delete old versions with `concerto versions MODEL remove`"
                        : "");
  console.out << '\n';
}

}  // namespace concerto
