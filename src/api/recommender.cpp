// Opens, changes and publishes a `Recommender`. Its top-N lists are in lists.cpp, and its metrics in evaluating.cpp.
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "api/entries.hpp"
#include "api/recommender_state.hpp"
#include "config/paths.hpp"
#include "config/train_options.hpp"
#include "data/input_lines.hpp"
#include "data/spellings.hpp"
#include "io/storage/storage.hpp"
#include "load/model_files.hpp"
#include "load/prepared_source.hpp"
#include "load/user_items.hpp"
#include "model/adjustments.hpp"
#include "model/index_vectors.hpp"
#include "model/manifest.hpp"
#include "recommend/adjust/cold_share.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/histories.hpp"
#include "recommend/update/removal.hpp"
#include "recommend/update/update.hpp"
#include "run/baselines/other_lists.hpp"
#include "run/evaluation/evaluation.hpp"

namespace concerto {
namespace {

bool has_publish_conditions(const Model& model) {
  return !model.config->output.publish_if.empty();
}

/// Returns whether `own` was made by updating the model at `path`. That model has already passed the publication
/// conditions.
bool is_update_of(const Model& own, const std::filesystem::path& path) {
  return own.lineage->digest_at(path) && own.trained.trained_at == load_manifest(path).trained.time_of_training();
}

}  // namespace

Recommender::Recommender(std::unique_ptr<State> state) : state_(std::move(state)) {}
Recommender::~Recommender() = default;
Recommender::Recommender(Recommender&&) noexcept = default;
Recommender& Recommender::operator=(Recommender&&) noexcept = default;

Recommender Recommender::open(const std::filesystem::path& model, const ComputeConfig& compute) {
  return from_model(open_model(model, "Recommender::open", 2, SeenPart::kPairsAndValues), compute);
}

Recommender Recommender::open_lazily(const std::filesystem::path& model, const ComputeConfig& compute) {
  const char* const what = "Recommender::open_lazily";
  // Let `open_model` load a small remote model completely. Lazy loading would read it twice from S3, and save little.
  if (storage::is_remote(model))
    return State::make_recommender(open_model(model, what, 2, SeenPart::kPairsAndValues), compute);
  require_model(model, what);
  return State::make_recommender(load_model_lazily(model, SeenPart::kPairsAndValues), compute);
}

Recommender Recommender::from_model(Model model, const ComputeConfig& compute) {
  load_all_users(model);
  return State::make_recommender(std::move(model), compute);
}

Recommender Recommender::State::make_recommender(Model model, const ComputeConfig& compute) {
  if (!model.key) model.key = AtRestKey::held_or_read("");  // save() needs the key.
  const RowIndex users = model.users.rows();
  return for_queries(std::move(model), compute, {}, users);
}

Recommender Recommender::State::for_queries(Model model, const ComputeConfig& compute, const Log& log,
                                            std::optional<RowIndex> users) {
  auto state = std::make_unique<State>(compute, log);
  state->set_model(std::move(model), users);
  return Recommender(std::move(state));
}

Ratings Recommender::State::ratings_in_file(const std::string& file, FileRules rules) {
  Ratings ratings = ratings_of({}, file);
  ratings.entries_->origin.file = file;
  ratings.entries_->unread = std::move(rules);
  return ratings;
}

Ratings Recommender::State::ratings_of(RawRatings lines, const std::string& name) {
  Ratings ratings;
  ratings.entries_->read = std::move(lines);
  ratings.entries_->origin.name = name;
  return ratings;
}

Recommender Recommender::State::with_model(Model changed) const {
  Recommender next = make_recommender(std::move(changed), compute);
  next.state_->catalog->set_table(catalog->table());
  return next;
}

Recommender Recommender::updated(const Ratings& added, const UpdateOptions& options) const {
  const std::scoped_lock lock(state_->lock);
  if (!options.backend.empty()) require_update_backend(options.backend, "UpdateOptions::backend");
  const Adjustments& adjustments = adjustments_of(model());
  const bool has_times = weighs_times(model()) || adjustments.uses_times() || adjustments.seconds ||
                         (model().seen && model().seen->lines && !model().seen->lines->times.empty());
  for (const Ratings* ratings : {&added, options.history}) {
    if (has_times && ratings != nullptr && ratings->entries_->origin.time_error)
      throw Error(*ratings->entries_->origin.time_error);
  }
  const RawRatings raw = added.entries_->copy_all();
  const RawRatings history = options.history != nullptr ? options.history->entries_->copy_all() : RawRatings{};
  const UpdateData data{raw, added.entries_->name_or("the new interactions"), history.size() > 0 ? &history : nullptr,
                        options.backend.empty() ? state_->compute.backend : options.backend};
  ThreadPool& pool = state_->engine.pool();
  Model result = options.event_store.empty()
                     ? updated_model(model(), data, pool, options.log)
                     : updated_from_events(model(), options.event_store, data, pool, options.log);
  result.readership = model().readership;
  result.readership &= Readership(options.event_store);
  for (const Ratings* ratings : {&added, options.history}) {
    if (ratings != nullptr) result.readership &= ratings->entries_->origin.readership;
  }
  return state_->with_model(std::move(result));
}

Recommender Recommender::clone() const {
  const std::scoped_lock lock(state_->lock);
  Recommender copy = state_->with_model(model());
  copy.state_->run = state_->run;
  return copy;
}

Recommender Recommender::without(const RemoveOptions& options) const {
  const std::scoped_lock lock(state_->lock);
  return state_->with_model(without_ids(model(), options.users, options.items, state_->engine.pool(), options.log));
}

Recommender Recommender::with_added(const AddOptions& options) const {
  Model more = model();
  add_feature_files(more, options.item_features, options.user_features, options.log);
  limit_added_items(more, model());
  more.readership &= note_inputs({{"", options.item_features}, {"", options.user_features}});
  const std::scoped_lock lock(state_->lock);
  return state_->with_model(std::move(more));
}

FactorTable Recommender::index_vectors(Side side) const {
  if (side == Side::kUsers && model().read_users)
    return concerto::index_vectors(model(), side, user_rows(model(), {0, model().users.rows()}));
  return concerto::index_vectors(model(), side, side == Side::kUsers ? model().users : model().items);
}

std::vector<EpochRecord> Recommender::history() const {
  return state_->run ? state_->run->outcome.result.epochs : std::vector<EpochRecord>();
}

const Model& Recommender::model() const noexcept {
  return state_->model();
}

CompressedRows Recommender::trained() const noexcept {
  return model().seen ? model().seen->trained.rows : CompressedRows{};
}

Ratings Recommender::read(const std::filesystem::path& file, const DataConfig& layout, bool only_pairs) const {
  require_data(file, "Ratings::read");
  DataConfig given = layout;
  if (given.missing == DataConfig().missing) given.missing.clear();  // Empty means as in training.
  if (!given.events.empty() && entry_rules(model(), std::nullopt).events.empty()) {
    throw Error(ErrorCode::kBadInput, "the model was trained without event weights; train it again with them",
                "data.events");
  }
  FileRules rules = file_rules(model(), given, {file.string()}, std::nullopt, {});
  if (only_pairs) rules = of_pairs(std::move(rules));
  rules.reading.need_values = false;
  rules.reading.may_lack_times = true;
  const std::scoped_lock lock(state_->lock);
  ThreadPool& pool = state_->engine.pool();
  Ratings ratings;
  RawRatings& read = ratings.entries_->read;
  if (Dataset::is_prepared(file)) {
    const PreparedSource source(file, pool);
    const std::string& name = ratings.entries_->origin.name = ratings.entries_->origin.file = file.string();
    ratings.entries_->origin.readership = Readership(file);
    if (!only_pairs)
      require_same_merging(source, PreparedPart::kTraining, name, rules.building.duplicates, rules.building.use_values);
    rules.reading.keep_times = !only_pairs;
    read = source.load_interactions(name, rules, pool);
  } else {
    ratings.entries_->read_file(file, rules.layouts.options_for(rules.reading, file), !only_pairs, pool);
  }
  if (read.read_as.is_frame) {
    data::merge_spellings(read.users, model().user_ids);
    data::merge_spellings(read.items, model().item_ids);
  }
  return ratings;
}

Ratings Recommender::read_lists(const std::filesystem::path& file) const {
  require_data(file, "lists");
  const std::scoped_lock lock(state_->lock);
  return State::ratings_of(
      read_external_lists(file, file_rules(model(), {}, {}, std::nullopt, {}), state_->engine.pool()), "");
}

std::vector<std::string> Recommender::choices() const {
  std::vector<std::string> lines;
  if (!state_->run) return lines;
  for (const tune::TriedChange& choice : state_->run->choices.choices) lines.push_back(describe(choice));
  return lines;
}

void Recommender::save(const std::filesystem::path& model) const {
  publish(model, {});
}

void Recommender::save(const std::filesystem::path& model, const std::string& tag) const {
  publish(model, {.tag = tag});
}

void Recommender::publish(const std::filesystem::path& model, const PublishOptions& options) const {
  const std::scoped_lock lock(state_->lock);
  const Model& own = state_->model();
  std::optional<State::Run>& run = state_->run;
  const bool keeps_seen = options.keep_seen.value_or(run ? run->setup.config.output.keep_seen : own.seen != nullptr);
  if (keeps_seen && !own.seen) {
    throw Error(ErrorCode::kBadInput,
                "the model has no seen items to store, because it was saved without them; train it again", "keep_seen");
  }
  ModelTarget target(model, options.tag, true);
  target.keeps_seen = keeps_seen;
  if (!options.tag.empty()) check_model_target(target);
  if (!run) {
    if (options.publish_if ? !options.publish_if->empty() : has_publish_conditions(own)) {
      if (options.publish_if && is_model(model) && !is_update_of(own, model)) {
        throw Error(ErrorCode::kBadInput,
                    "the conditions cannot be checked, because an opened, unpickled or updated model has no test set; "
                    "save the model directly after training, or remove the conditions",
                    "output.publish_if");
      }
      options.log.warn(
          "output.publish_if is not checked, because an opened, unpickled or updated model has no test set");
    }
    save_model(own, target);
    return;
  }
  TrainingSetup setup = run->setup;
  OutputConfig& output = setup.config.output;
  output.model = model.string();
  output.tag = options.tag;
  output.keep_seen = keeps_seen;
  output.publish_if = options.publish_if.value_or(output.publish_if);
  if (output.publish_if.empty()) {
    save_model(own, target);
    return;
  }
  TrainingOutcome outcome = run->outcome;
  require_test_set_for_conditions(output, outcome.test.has_value());
  setup.options = train_options(setup.config);
  // Evaluate again, because different conditions may need different metrics.
  if (outcome.test && outcome.test->facts().has_known_user &&
      output.publish_if != run->setup.config.output.publish_if) {
    const EvaluationTask task{
        *outcome.test, "the test set", trained(), {}, setup.options.metrics, setup.options.clip_to_range};
    const Log silent;
    EvaluationResult again = evaluate_model(own, task, state_->engine, MismatchReporter(silent));
    outcome.result.final_test = std::move(again.values);
    outcome.baselines = std::move(again.baselines);
  }
  outcome.result.was_stopped = false;  // The program has seen the stop, and saves the model all the same.
  const Publication publication = judge_model(setup, own, outcome, {}, state_->engine, options.log);
  if (should_write_model(publication.status, output)) save_model(own, publication.target);
  if (publication.status == PublicationStatus::kRefused) {
    throw Error(ErrorCode::kBadInput, rejection_message(output.model, publication), "output.publish_if");
  }
}

}  // namespace concerto
