// Workers send their shares (the measurements of their own users) to the coordinator, which sends epoch records back.
// Each worker keeps all records, and keeps its shares until a record includes them. It sends both to a new coordinator,
// records first, so that no record is created twice.
#include "cluster/async/epochs/epoch_service.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/async/epochs/best_epoch.hpp"
#include "cluster/async/epochs/epoch_ledger.hpp"
#include "cluster/async/epochs/sweep_measures.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "train/convergence.hpp"

namespace concerto {
namespace {

/// The first byte of a message.
enum class EpochMessage : std::uint8_t { kShares, kRecords };

constexpr std::size_t kRecordsPerMessage = 1024;
/// Computing the node's progress visits all blocks, which is too expensive to do after every event.
constexpr double kSecondsBetweenUpdates = 0.005;
constexpr std::uint32_t kAllEpochsPassed = std::numeric_limits<std::uint32_t>::max();

class MeasuringService final : public EpochService {
 public:
  MeasuringService(const ServiceSetup& setup, const EpochInputs& inputs, EpochHistory& history,
                   std::function<void(const EpochRecord&)> on_epoch);

  [[nodiscard]] std::uint16_t message_type() const override { return mesh_type::kEpochSums; }
  [[nodiscard]] bool on_message(ServiceHost& host, Rank peer, std::span<const std::byte> payload) override;
  void on_peer_reachable(ServiceHost& host, Rank peer) override;
  void on_roster(ServiceHost& host, const Roster& roster) override;
  [[nodiscard]] bool allows_steps(const ServiceHost& host) const override;
  void step_begins(ServiceHost& host, const BlockStep& step) override { schedule_.step_begins(host.node(), step); }
  void step_done(ServiceHost& host, const BlockStep& step, double seconds) override;
  void on_effect_performed(ServiceHost& host, const ReplicaEffect& effect) override;
  void poll(ServiceHost& host) override;
  void finish(ServiceHost& host) override;

  void sweep_finished(SweepClock sweep, double seconds) override;
  [[nodiscard]] std::optional<double> last_loss() const override { return last_loss_; }
  [[nodiscard]] AdoptedCourse finalize_history(RankSteps& steps, std::uint32_t last,
                                               std::optional<OwnUsers> own) override;
  [[nodiscard]] AdoptedCourse local_history() const override;

 private:
  /// A measurement that the compute thread fills in.
  struct Measurement {
    MeasuredShare share;
    EpochFactors factors;
  };

  /// An epoch record that training waits for. At level strong with a convergence tolerance, the next epoch waits for
  /// this record, because the record decides whether that epoch is the last.
  struct AwaitedRecord {
    std::uint32_t epoch = 0;
    std::uint64_t membership = 0;
    double until = 0.0;  ///< When to stop waiting, because a measurement may be lost with its worker.
  };

  [[nodiscard]] std::uint32_t record_count() const { return static_cast<std::uint32_t>(history_.records().size()); }
  [[nodiscard]] bool is_over() const { return diverged_in_ > 0 || (best_ && best_->should_stop_early()); }
  void update(ServiceHost& host);
  void note_progress(const ServiceHost& host);
  void measure_if_due(ServiceHost& host);
  /// Adds this worker's measurement to those from which epoch records are made. Returns false if the measurement was
  /// not completed.
  bool add_own_measurement(Measurement& measurement);
  [[nodiscard]] bool add_received_shares(std::span<const std::byte> bytes);
  void make_records(std::uint32_t before, std::uint32_t passed);
  /// Notes which per-worker measurements (`shares`) are used for `epoch`. Returns true if they are all new, meaning
  /// that none is in `last_fresh_shares_`.
  [[nodiscard]] bool check_fresh_shares(std::uint32_t epoch, const std::vector<MeasuredShare>& shares);
  [[nodiscard]] bool has_loss_converged() const;
  void end_if_converged(ServiceHost& host);
  void process_new_records();
  void send_records(ServiceHost& host, Rank peer, std::size_t from) const;
  void agree_on_records(RankSteps& steps, std::uint32_t last);

  Rank self_;
  MeasuredEpochs epochs_;
  double tolerance_;
  bool has_deadlines_;
  EpochHistory& history_;
  std::function<void(const EpochRecord&)> on_epoch_;
  SweepMeasures measures_;
  ShareSchedule schedule_{measures_.user_blocks(), epochs_};
  EpochLedger ledger_{measures_.user_blocks()};
  std::optional<BestEpoch> best_;
  std::vector<std::shared_ptr<Measurement>> under_way_;

  bool is_measuring_;
  bool knows_history_;  ///< False on a joining worker until it has received the records.
  bool is_beginning_ = knows_history_;
  bool has_news_ = false;  ///< True after a change that may allow a new record.
  bool has_asked_for_end_ = false;
  bool was_stopped_ = false;
  bool has_converged_ = false;
  AwaitedRecord awaited_;
  Rank coordinator_ = kNoRank;
  std::uint32_t passed_ = epochs_.after;  ///< The last epoch that the run's progress has reached.
  /// `process_new_records` does not pass epochs up to this one to `on_epoch_`, because they were already reported.
  std::uint32_t last_reported_ = epochs_.after;
  std::uint32_t sent_ = epochs_.after;           ///< The last epoch that this worker broadcast as the coordinator.
  std::uint32_t last_measured_ = epochs_.after;  ///< The last epoch that this worker has measured.
  std::uint32_t last_disturbed_ = 0;             ///< The last epoch with missed deadlines or reused measurements.
  std::uint32_t last_substituted_ = 0;  ///< The last epoch that took most of its measurements from other epochs.
  std::uint32_t untrained_ = 0;         ///< The last epoch with a block that was never solved.
  /// The last epoch that reused no measurement. Its measurements are in `last_fresh_shares_`.
  std::uint32_t last_fresh_ = 0;
  std::vector<MeasuredShare> last_fresh_shares_;
  /// Epochs whose loss is flat because measurements were reused. The convergence test skips them.
  std::set<std::uint32_t> plateau_;
  std::uint32_t last_processed_ = 0;
  std::uint32_t diverged_in_ = 0;
  std::uint32_t last_epoch_ = 0;             ///< The final epoch, known once training has converged.
  std::map<std::uint32_t, double> seconds_;  ///< The durations of finished epochs that have no record yet.
  SweepClock missed_epochs_ = 0;
  double passed_at_ = 0.0;
  double updated_at_ = 0.0;
  std::optional<double> last_loss_;
};

void send_epoch_message(ServiceHost& host, Rank peer, EpochMessage kind, std::vector<std::byte> body) {
  body.insert(body.begin(), static_cast<std::byte>(kind));
  host.send(peer, mesh_type::kEpochSums, std::move(body));  // `on_peer_reachable` resends what is lost.
}

MeasuringService::MeasuringService(const ServiceSetup& setup, const EpochInputs& inputs, EpochHistory& history,
                                   std::function<void(const EpochRecord&)> on_epoch)
    : self_(setup.node.replicator.self),
      epochs_{setup.epochs_before, setup.options.epochs - 1,
              setup.options.stop_after > 0 || setup.options.tolerance > 0.0 ? 1 : setup.options.evaluate_every},
      tolerance_(setup.options.tolerance),
      has_deadlines_(setup.node.has_deadlines),
      history_(history),
      on_epoch_(std::move(on_epoch)),
      measures_({setup.trainer, setup.plan, setup.data, setup.options, inputs.test, inputs.validation},
                inputs.data_facts),
      is_measuring_(inputs.measures_from_start),
      knows_history_(!inputs.is_newcomer) {
  if (const std::optional<Metric>& metric = measures_.stop_metric()) {
    BestEpoch& best = best_.emplace(*metric, setup.options.stop_after);
    if (inputs.best) best.add_candidate(epochs_.after, std::move(*inputs.best));
    history_.set_stop_metric(*metric);
  }
  if (knows_history_) history_.extend_to(epochs_.after);
  if (is_measuring_) process_new_records();
  has_converged_ = converged_epoch(history_.records(), tolerance_).has_value();
}

// ---- Events ----

void MeasuringService::sweep_finished(SweepClock sweep, double seconds) {
  if (is_measuring_) return;
  // The sweeps that a fast worker does beyond solver.epochs only add time to the last epoch.
  const bool is_extra = epochs_.after + sweep > epochs_.last + 1;
  last_reported_ = is_extra ? epochs_.last + 1 : epochs_.after + sweep;
  if (is_extra && record_count() >= last_reported_) seconds += history_.records()[last_reported_ - 1].seconds;
  const EpochRecord& record = history_.add(last_reported_, seconds);
  if (on_epoch_ && !is_extra) on_epoch_(record);
}

void MeasuringService::on_roster(ServiceHost& host, const Roster& roster) {
  has_news_ = true;
  if (std::exchange(is_beginning_, false)) passed_at_ = host.seconds();  // A rollback does not reset the host's clock.
  if (roster.change != RosterChange::kDialed || std::exchange(is_measuring_, true)) return;
  // Measuring starts here. Until now, each of this worker's own sweeps counted as an epoch.
  note_progress(host);
  const std::uint32_t past = std::min(passed_, epochs_.last);
  history_.drop_unmeasured_after(past);
  if (knows_history_) {
    while (record_count() < past) history_.add(record_count() + 1, seconds_[record_count() + 1]);
  }
}

bool MeasuringService::allows_steps(const ServiceHost& host) const {
  if (has_converged_ && host.node().position().closing == 0) return false;
  return awaited_.epoch != record_count() + 1 || awaited_.membership != host.record().epoch ||
         host.seconds() > awaited_.until;
}

void MeasuringService::on_effect_performed(ServiceHost& /*host*/, const ReplicaEffect& effect) {
  if (effect.kind == ReplicaEffectKind::kReplace && is_measuring_) schedule_.published(effect.block);
}

void MeasuringService::step_done(ServiceHost& host, const BlockStep& /*step*/, double /*seconds*/) {
  if (is_measuring_) measure_if_due(host);
}

void MeasuringService::poll(ServiceHost& host) {
  if (is_measuring_ && (has_news_ || has_deadlines_ || host.seconds() - updated_at_ >= kSecondsBetweenUpdates))
    update(host);
}

void MeasuringService::finish(ServiceHost& host) {
  was_stopped_ = host.node().was_stopped();
  if (is_measuring_) note_progress(host);
}

bool MeasuringService::on_message(ServiceHost& /*host*/, Rank /*peer*/, std::span<const std::byte> payload) {
  if (payload.empty()) return false;
  has_news_ = true;
  const auto kind = static_cast<EpochMessage>(payload.front());
  if (kind == EpochMessage::kShares) return add_received_shares(payload.subspan(1));
  auto records = kind == EpochMessage::kRecords ? parse_records(payload.subspan(1)) : std::nullopt;
  if (!records) return false;
  for (EpochRecord& record : *records) history_.merge_record(std::move(record));
  // Other workers have already reported the epochs from before this worker joined.
  if (records->size() < kRecordsPerMessage && !std::exchange(knows_history_, true))
    last_reported_ = std::max(last_reported_, record_count());
  return true;
}

void MeasuringService::on_peer_reachable(ServiceHost& host, Rank peer) {
  if (peer != coordinator_ && self_ != coordinator_) return;
  send_records(host, peer, 0);
  if (peer != coordinator_) return;
  for (const MeasuredShare& share : ledger_.shares()) {
    send_epoch_message(host, peer, EpochMessage::kShares, encode_shares({&share, 1}));
  }
}

// ---- Measuring this worker's users ----

void MeasuringService::measure_if_due(ServiceHost& host) {
  std::optional<MeasuredShare> due = schedule_.take_due(host.node());
  if (!due || is_over()) return;
  // Decide whether to compute metrics. A measurement also stands in for the epochs that this worker has skipped since
  // its last one. With neither lock-step training nor deadlines, it may stand in for any epoch.
  bool evaluates = !schedule_.is_in_lockstep() && !has_deadlines_;
  for (std::uint32_t epoch = std::min(last_measured_ + 1, due->epoch); epoch <= due->epoch; ++epoch)
    evaluates |= measures_.is_evaluated(epoch);
  last_measured_ = due->epoch;
  if (tolerance_ > 0.0 && schedule_.is_in_lockstep() && host.node().is_in_place())
    awaited_ = {due->epoch, host.record().epoch, host.seconds() + 1.0 + 2.0 * (host.seconds() - passed_at_)};
  const auto own = under_way_.emplace_back(std::make_shared<Measurement>());
  own->share = *std::move(due);
  // Other workers may not yet have solved the hot users that lie within this worker's blocks.
  own->factors.is_settled = schedule_.is_in_lockstep() && !measures_.has_hot_users();
  host.run_between_steps(
      [this, own, evaluates, copy = best_ ? &own->factors : nullptr] {
        own->share.sums = measures_.measure(own->share.blocks, evaluates, copy, own->share.epoch);
      },
      [this, own, &host] {
        std::erase(under_way_, own);
        if (!add_own_measurement(*own) || coordinator_ == self_ || coordinator_ == kNoRank) return;
        send_epoch_message(host, coordinator_, EpochMessage::kShares, encode_shares({&own->share, 1}));
      });
}

bool MeasuringService::add_own_measurement(Measurement& measurement) {
  if (measurement.share.sums.empty()) return false;
  if (best_) best_->add_candidate(measurement.share.epoch, std::move(measurement.factors));
  has_news_ = true;
  return ledger_.add(measurement.share);
}

bool MeasuringService::add_received_shares(std::span<const std::byte> bytes) {
  auto shares = parse_shares(bytes);
  return shares && std::ranges::all_of(*shares, [&](MeasuredShare& share) {
           return share.sums.size() == measures_.bytes() && share.epoch <= epochs_.last &&
                  ledger_.add(std::move(share));
         });
}

// ---- Records ----

void MeasuringService::note_progress(const ServiceHost& host) {
  updated_at_ = host.seconds();
  const std::uint32_t passed = epochs_.after + static_cast<std::uint32_t>(host.node().progress());
  const SweepClock missed = host.node().position().missed_epochs();
  if (std::exchange(missed_epochs_, missed) < missed) last_disturbed_ = passed + 1;
  if (host.node().position().missed > 0 && host.node().position().completed == 0) untrained_ = passed + 1;
  if (passed <= passed_) return;
  const double each = (updated_at_ - std::exchange(passed_at_, updated_at_)) / (passed - passed_);
  while (passed_ < passed) seconds_[std::min(++passed_, epochs_.last + 1)] += each;
  has_news_ = true;
}

void MeasuringService::update(ServiceHost& host) {
  const AsynchronousNode& node = host.node();
  if (node.coordinator() == kNoRank) return;
  note_progress(host);
  if (!node.is_working()) measure_if_due(host);  // Other workers may have taken over the rest of this worker's sweep.
  if (const Rank before = std::exchange(coordinator_, node.coordinator()); before != coordinator_) {
    // Postpone the convergence test, because only the former coordinator knew which epochs reused measurements.
    if (before != kNoRank) last_substituted_ = record_count() + 1;
    sent_ = 0;
    if (coordinator_ != self_) on_peer_reachable(host, coordinator_);
  }
  end_if_converged(host);
  if (!std::exchange(has_news_, false)) return;
  process_new_records();
  if (coordinator_ != self_) return;

  std::vector<Rank> peers;
  for (Rank r = 0; r < host.record().members.size(); ++r) {
    if (r != self_ && host.record().has(r)) peers.push_back(r);
  }
  knows_history_ |= peers.empty();
  if (knows_history_) make_records(last_epoch_ > 0 ? last_epoch_ : epochs_.last + 1, passed_);
  end_if_converged(host);
  process_new_records();
  if (const std::uint32_t from = std::exchange(sent_, record_count()); from < record_count()) {
    for (const Rank peer : peers) send_records(host, peer, from);
  }
  if (!is_over() || has_asked_for_end_) return;
  host.submit_event([this](AsynchronousNode& own, AsynchronousEffects& out) {
    has_asked_for_end_ = own.judge().has_met_all();
    if (has_asked_for_end_) own.end_training(out);
  });
}

/// While a worker is stalled, its last measurement is reused for several epochs, so the loss stops falling without
/// having converged. The convergence test tolerates the first epoch that reuses a measurement, unless one of its
/// measurements is from an earlier epoch. It skips the other epochs that reuse one.
bool MeasuringService::check_fresh_shares(std::uint32_t epoch, const std::vector<MeasuredShare>& shares) {
  if (2 * std::ranges::count(shares, epoch, &MeasuredShare::epoch) < std::ssize(shares)) last_substituted_ = epoch;
  if (std::ranges::find_first_of(shares, last_fresh_shares_) == shares.end()) {
    last_fresh_shares_ = shares;
    last_fresh_ = epoch;
    return true;
  }
  last_disturbed_ = std::max(last_disturbed_, epoch);
  if (last_fresh_ + 1 < epoch || std::ranges::min(shares, {}, &MeasuredShare::epoch).epoch < epoch)
    plateau_.insert(epoch);
  return false;
}

bool MeasuringService::has_loss_converged() const {
  if (tolerance_ <= 0.0 || plateau_.contains(record_count()) || last_substituted_ + 1 >= record_count()) return false;
  std::vector<EpochRecord> records;
  for (std::uint32_t epoch = record_count(); epoch > 0 && records.size() < 4; --epoch) {
    if (!plateau_.contains(epoch)) records.insert(records.begin(), history_.records()[epoch - 1]);
  }
  if (records.size() < 4) return false;
  const auto newest = std::span(records).first<4>();
  return last_disturbed_ < newest[1].epoch ? converged_epoch(newest, tolerance_).has_value()
                                           : is_about_to_converge(newest, tolerance_);
}

void MeasuringService::end_if_converged(ServiceHost& host) {
  const AsynchronousNode& node = host.node();
  if (has_converged_ && node.position().closing == 0) host.submit_event(&AsynchronousNode::close_soon);
  if (node.position().closing > 0) last_epoch_ = epochs_.after + node.epoch_of(node.last_sweep());
}

void MeasuringService::make_records(std::uint32_t before, std::uint32_t passed) {
  for (std::uint32_t epoch = record_count() + 1; epoch < before && epoch <= passed && !is_over(); ++epoch) {
    EpochRecord record;
    if (epoch > epochs_.after && epochs_.every > 0 && epoch % epochs_.every == 0) {
      const auto shares = ledger_.cover(epoch, passed);
      if (!shares && passed != kAllEpochsPassed) return;
      auto measured = shares ? measures_.add_up(epoch, *shares, last_loss_) : EpochRecord{};
      if (!measured) {
        diverged_in_ = epoch;
        return;
      }
      record = *std::move(measured);
      const bool is_repeated = has_deadlines_ && shares && !check_fresh_shares(epoch, *shares);
      // Early stopping must neither keep nor count an epoch in which some blocks took no part.
      if (best_ && (is_repeated || epoch <= untrained_)) record.validation.clear();
      // Drop a reused loss at the end, because a run that resumes this one with more epochs would mistake it for
      // convergence.
      if (is_repeated && tolerance_ > 0.0 && epoch == epochs_.last && last_epoch_ == 0) record.loss.reset();
    }
    record.epoch = epoch;
    record.seconds = seconds_[epoch];
    history_.merge_record(std::move(record));
    if (passed < epochs_.last && has_loss_converged() && !std::exchange(has_converged_, true)) {
      has_news_ = true;
      return;  // The record is reported later, once the final epoch has been chosen.
    }
    process_new_records();
  }
}

/// Processes the new records, whether this worker created or received them.
void MeasuringService::process_new_records() {
  for (; last_processed_ < std::min(record_count(), epochs_.last); ++last_processed_) {
    EpochRecord record = history_.records()[last_processed_];
    record.last_epoch = last_epoch_;
    if (record.loss) last_loss_ = record.loss;
    if (best_) best_->update_best(record);
    if (on_epoch_ && knows_history_ && record.epoch > last_reported_) on_epoch_(record);
  }
  ledger_.recorded(last_processed_);
  seconds_.erase(seconds_.begin(), seconds_.upper_bound(last_processed_));
  // A checkpoint taken during training holds only one model, so with early stopping it must be that of the best epoch.
  history_.limit_snapshot_epoch(!best_ || best_->epoch() == last_processed_ ? last_processed_ : 0);
}

/// Sends the records from index `from` on. A message that is not full marks the end.
void MeasuringService::send_records(ServiceHost& host, Rank peer, std::size_t from) const {
  const std::span<const EpochRecord> all = history_.records();
  for (; from <= all.size(); from += kRecordsPerMessage) {
    const std::size_t count = std::min(kRecordsPerMessage, all.size() - from);
    send_epoch_message(host, peer, EpochMessage::kRecords, encode_records(all.subspan(from, count)));
  }
}

// ---- The end of training ----

/// Among the members with the most epoch records, the first creates the missing records from all workers' measurements,
/// and broadcasts the result.
void MeasuringService::agree_on_records(RankSteps& steps, std::uint32_t last) {
  for (const auto& own : std::exchange(under_way_, {})) add_own_measurement(*own);
  std::vector<std::byte> bytes;
  append_numbers(bytes, record_count());
  append_array(bytes, encode_shares(ledger_.shares()));
  std::vector<std::uint32_t> counts;
  bool is_sound = true;
  for (const std::string& message : gather_messages(steps, bytes)) {
    LittleEndianReader in(std::as_bytes(std::span(message)));
    counts.push_back(in.number<std::uint32_t>());
    is_sound &= add_received_shares(in.rest());
  }
  const auto leader = static_cast<Rank>(std::ranges::max_element(counts) - counts.begin());
  if (leader == steps.rank()) make_records(last, kAllEpochsPassed);
  bytes.clear();
  append_numbers(bytes, diverged_in_);
  append_array(bytes, encode_records(history_.records()));
  broadcast_list(steps, leader, bytes);
  LittleEndianReader in(bytes);
  in.read(diverged_in_);
  auto records = parse_records(in.rest());
  if (!is_sound || !records)
    throw Error(ErrorCode::kCorrupt, "cannot parse the epoch history received from another worker");
  for (EpochRecord& record : *records) history_.merge_record(std::move(record));
  process_new_records();
}

AdoptedCourse MeasuringService::finalize_history(RankSteps& steps, std::uint32_t last, std::optional<OwnUsers> own) {
  measures_.release();
  process_new_records();
  if (epochs_.every > 0) {
    agree_on_records(steps, last);
  } else {
    make_records(last, kAllEpochsPassed);
  }
  AdoptedCourse course;
  course.diverged_in = diverged_in_;
  if (best_) best_->gather(steps, course, std::move(own));
  EpochHistory all = history_;
  if (record_count() < last && !course.stopped_early) all.add(last, seconds_[last]);
  course.epochs = all.records();
  if (was_stopped_ && !course.stopped_early) drop_false_convergence(course.epochs, tolerance_);
  return course;
}

AdoptedCourse MeasuringService::local_history() const {
  AdoptedCourse course;
  course.epochs = history_.records();
  if (best_) best_->copy_best_to(course);
  return course;
}

}  // namespace

bool measures_from_start(const Config& config) {
  const bool is_asked_for =
      config.evaluate.every > 0 && std::ranges::find(config.named, "evaluate.every") != config.named.end();
  return is_asked_for || config.solver.stop_after > 0 || config.replication.control != "fixed" ||
         config.replication.placement == "leased";
}

std::unique_ptr<EpochService> make_epoch_service(const ServiceSetup& setup, const EpochInputs& inputs,
                                                 EpochHistory& history,
                                                 std::function<void(const EpochRecord&)> on_epoch) {
  return std::make_unique<MeasuringService>(setup, inputs, history, std::move(on_epoch));
}

}  // namespace concerto
