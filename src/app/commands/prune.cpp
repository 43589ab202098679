// `concerto prune STORE MODEL...`: deletes the events that every version of the models has learned.
#include <algorithm>
#include <ctime>

#include <fmt/format.h>

#include "concerto/base/delimited.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/versions.hpp"

#include "app/commands/commands.hpp"
#include "base/storage/storage.hpp"
#include "data/event_store/interactions.hpp"
#include "data/text/times.hpp"
#include "recommend/histories.hpp"
#include "setup/json_text.hpp"
#include "setup/provenance.hpp"

namespace concerto {
namespace {

/// Returns the lowest position of any version, with the name of that version.
std::pair<EventPosition, std::string> oldest_learner(const EventStore& store, const std::vector<std::string>& models) {
  std::pair<EventPosition, std::string> oldest{EventStore::kEnd, ""};
  const auto add = [&](const std::string& model) {
    oldest = std::min(oldest, {store.position_of(event_mark_of(json_object(read_manifest(model), "/trained"))), model});
  };
  for (const std::string& model : models) {
    require_model(model, "MODEL");
    add(model);
    if (!has_versions(model)) continue;
    for (const std::string& name : version_names(model)) add(fmt::format("{}@{}", model, name));
  }
  return oldest;
}

}  // namespace

void run_prune(const PruneArguments& arguments, Console& console) {
  const double age =
      arguments.older_than == "0" ? 0.0 : std::min(parse_duration(arguments.older_than, "--older-than"), 1e12);
  EventStore store(arguments.store);
  std::optional<StagedFile> archive;
  if (!arguments.out.empty()) {
    require_file_target(arguments.out, "--out");
    if (storage::is_present(arguments.out))
      throw Error(ErrorCode::kBadInput,
                  "the file exists, and may have events that were pruned before; choose another name", arguments.out);
    archive.emplace(arguments.out);
  }
  const auto [learned, model] = oldest_learner(store, arguments.models);
  const EventPosition last = store.received_by(std::time(nullptr) - static_cast<std::int64_t>(age), learned);
  Model settings;
  settings.config_json = json_object(read_manifest(model), "/config");
  const EventValues values(entry_rules(settings, std::nullopt), false);
  const auto erased = store.read(0, 0, 0, {}).erasures;
  std::uint64_t count = 0;
  std::string lines = "user,item,event,value,time\n";
  const EventState state = store.read(EventStore::kEnd, 0, last, [&](const StoredEvent& event) {
    constexpr std::size_t kBufferBytes = 1U << 20U;
    if (erased.contains(event.user)) return;
    ++count;
    if (!archive) return;
    lines += fmt::format("{},{},{},{},{}\n", delimited_field(event.user, ','), delimited_field(event.item, ','),
                         delimited_field(event.type, ','), event.value.value_or(values.value_of(event).value_or(1.0F)),
                         event.time / data::kTicksPerSecond);
    if (lines.size() > kBufferBytes) archive->write(std::string_view(std::exchange(lines, {})));
  });
  if (archive && count > 0) {
    archive->write(std::string_view(lines));
    archive->commit();
  }
  store.prune(count > 0 ? last : 0);
  console.begin_summary();
  if (console.is_quiet) return;
  console.out << fmt::format("pruned {} events", count);
  if (last < state.head)
    console.out << (last < learned ? "; the others are newer than " + arguments.older_than
                                   : "; " + model + " has not learned the others");
  if (last == learned && last < state.head)
    console.out << " from this store; update it, or delete old versions with `concerto versions MODEL remove`";
  console.out << '\n';
}

}  // namespace concerto
