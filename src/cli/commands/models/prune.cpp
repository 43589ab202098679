// `concerto prune STORE MODEL...`: deletes old events that every version of the models has learned.
// `concerto store ACTION STORE ARGUMENT`: moves a store, or changes what it records.
#include <algorithm>
#include <ctime>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/versions.hpp"

#include "base/delimited.hpp"
#include "base/progress/long_step.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/list_output.hpp"
#include "events/archive.hpp"
#include "events/interactions.hpp"
#include "io/storage/storage.hpp"
#include "load/provenance.hpp"
#include "model/manifest.hpp"
#include "recommend/histories.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

/// How far the versions of the models have learned the event store, and how they interpret events.
struct LearningProgress {
  EventPosition position = EventStore::kEnd;  ///< The position up to which all versions have learned the store.
  std::string oldest;                         ///< The model version that has learned the fewest events.
  /// The distinct rules by which the versions convert events to values. The first is that of the first MODEL argument.
  std::vector<EventValues> values;
};

LearningProgress find_learning_progress(EventStore& store, std::vector<std::string> models) {
  for (const auto& [reader, value] : store.notes("reader")) {
    if (!is_model(reader))
      throw Error(
          ErrorCode::kBadInput,
          fmt::format(
              "this model follows the store, but cannot be found; bring it back, or run `concerto store retire {} {}`",
              store.address(), reader),
          reader);
    models.push_back(reader);
  }
  LearningProgress learners;
  std::set<std::string> settings;
  const auto add = [&](const std::string& model) {
    const auto manifest = load_manifest(model);
    const EventPosition position = store.bounds(store.model_cursor(event_cursors_of(manifest.trained))).common;
    if (position < learners.position) std::tie(learners.position, learners.oldest) = std::tie(position, model);
    Model rules;
    rules.config = manifest.config;
    const bool has_ratings = !manifest.objective.is_implicit();
    const EventValues::IntegerIds ids{is_integer(manifest.user_id_type), is_integer(manifest.item_id_type)};
    const std::string setting =
        fmt::format("{} {} {} {}", entry_rules(rules, std::nullopt).events, has_ratings, ids.users, ids.items);
    if (settings.insert(setting).second)
      learners.values.emplace_back(entry_rules(rules, std::nullopt), has_ratings, ids);
  };
  for (const std::string& model : models) {
    require_model(model, "MODEL");
    note_inputs({{"", model}});  // A store in PostgreSQL has no mode that the archive could inherit.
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

/// Writes the pruned events to the CSV or TSV file that --out names.
class PrunedCsv {
 public:
  PrunedCsv(const std::string& path, const EventValues& values)
      : delimiter_(delimiter_of_name(path)), file_(require_new_file(path)), values_(values) {
    std::ranges::replace(lines_, ',', delimiter_);
  }

  void add(const StoredEvent& event) {
    constexpr std::size_t kBufferBytes = 1U << 20U;
    for (const std::string* field : {&event.user, &event.item, &event.type})
      lines_ += delimited_field(*field, delimiter_) + delimiter_;
    lines_ += fmt::format("{}{}{}\n", event.value.value_or(values_.value_of(event).value_or(1.0F)), delimiter_,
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

  char delimiter_;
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
  const Archive archive(store, arguments.archive);
  if (!archive.directory.empty()) {
    archive.read({}, 0, [](const StoredEvent&) {});
    archive.record();
  }
  const EventPosition old =
      store.last_position_received_by(std::time(nullptr) - static_cast<std::int64_t>(age), learners.position);
  const EventState before = store.read({}, 0, {});
  std::optional<PrunedCsv> csv;
  std::optional<ArchiveWriter> file;
  if (!arguments.out.empty()) csv.emplace(arguments.out, learners.values.front());
  if (!archive.directory.empty() && old > before.pruned) file.emplace(archive.new_file(before, old), archive);
  EventPosition last = old;
  std::uint64_t count = 0;
  const auto add = [&](const StoredEvent& event) {
    if (before.erasures.contains(event.user)) return;
    const auto has_skipped = [&event](const EventValues& one) { return !one.why_not_trainable(event).empty(); };
    if (!csv && !file && std::ranges::any_of(learners.values, has_skipped)) last = std::min(last, event.position - 1);
    if (event.position <= last) ++count;
    if (csv) csv->add(event);
    if (file) file->add(event);
  };
  const EventState state = store.read({before.pruned}, old, add, EventStore::Merges::kNew);
  if (state.pruned != before.pruned)
    throw Error(ErrorCode::kIo, "another process has pruned the store meanwhile; try again", store.address());
  if (csv && count > 0) csv->commit();
  if (file && count > 0) file->commit();
  if (!file && count > 0) store.set_note("forgotten", std::to_string(last), std::to_string(before.pruned));
  store.prune(count > 0 ? last : 0);
  archive.purge();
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
    console.out << "; " << learners.oldest
                << " has not learned the others from this store; update it, delete old versions with `concerto "
                   "versions MODEL remove`, or retire it with `concerto store retire`";
  console.out << '\n';
}

void run_store(const StoreArguments& arguments, Console& console) {
  const auto& [action, address, argument] = arguments;
  const StepLog progress(console.log);
  if (action == "move") return EventStore::move(address, argument);
  EventStore store(address);
  if (action == "adopt") store.set_note("adopted", argument, "1");
  if (action == "forget") Archive(store, recorded_path(argument)).forget_missing();
  if (action == "retire" && !store.set_note("reader", recorded_path(argument), ""))
    throw Error(ErrorCode::kBadInput, "this model does not follow the store; pass the path that prune names", argument);
}

}  // namespace concerto
