// All that a training is at the end of an epoch, as a value from which one process or any number of ranks go on. What
// follows from data, options and the epoch's number is not in it, nor who owned which rows. It knows nothing of files.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

/// What is the same on all ranks, but for the seconds of epochs.
struct TrainingCourse {
  std::uint32_t epoch = 0;       ///< complete ones
  std::uint32_t best_epoch = 0;  ///< `epoch`, unless training stops early
  double best_score = 0.0;       ///< its stop metric
  std::optional<double> last_loss;
  bool loss_rose = false;     ///< then the next epoch has no momentum
  bool is_unsettled = false;  ///< the users of the best epoch must be solved once more to be a result
  std::vector<EpochRecord> epochs;
};

/// Some 100 bytes an epoch; every number keeps its bits.
[[nodiscard]] std::string encode_course(const TrainingCourse& course);
/// Nothing for bytes that encode_course has not made of a complete epoch.
[[nodiscard]] std::optional<TrainingCourse> parse_course(std::string_view bytes);

/// A view of floats that belong to the rows of one side: `width` of row r at `data + r * stride`. Host memory.
struct StateArray {
  std::string name;  ///< "users", "users.biases", "users.rates", "best.users", "best.users.biases"; items alike
  Side side = Side::kUsers;
  RowIndex rows = 0;
  std::uint32_t width = 0;
  float* data = nullptr;
  std::size_t stride = 0;
};

/// Appends the arrays of one side; `rates` and `best` may be empty.
void append_arrays(Side side, FactorTable& factors, std::span<float> rates, FactorTable& best,
                   std::vector<StateArray>& to);

struct TableState {
  FactorTable factors;
  std::vector<float> rates;  ///< sgd: what a row's adaptive rate follows from
  FactorTable best;          ///< where the best epoch is an earlier one
};

struct TrainingState {
  /// Zeros in the shapes that such a training has, to be filled through arrays().
  TrainingState(TrainingCourse its_course, const Dataset& data, const TrainOptions& options);
  /// With `is_partitioned`, the tables of the users, or of the given side, are partial, and hold no rows yet.
  TrainingState(TrainingCourse its_course, const Dataset& data, const TrainOptions& options, bool is_partitioned);
  TrainingState(TrainingCourse its_course, const Dataset& data, const TrainOptions& options, bool is_partitioned,
                Side partitioned);
  [[nodiscard]] std::vector<StateArray> arrays();
  [[nodiscard]] TableState& of(Side side) noexcept { return side == Side::kUsers ? users : items; }

  TrainingCourse course;
  TableState users;
  TableState items;
};

/// Returns the newest checkpoint, if there is one, with all items and only these users.
using ReadState = std::function<std::optional<TrainingState>(std::span<const RowRange> users)>;

/// The state of a training that runs, with the arrays of TrainingState in their order. To be copied from, during the
/// call that shows it.
struct StateView {
  const TrainingCourse& course;
  std::vector<StateArray> arrays;
  bool are_users_apart = false;  ///< of users only this rank's own rows mean anything
};

/// Ranks exchange their wishes. All show their state where it is due on any and none is busy, and when they are
/// stopped.
struct StateWish {
  bool is_due = false;
  bool is_busy = false;
};

/// Called from the thread that trains.
class StateTaker {
 public:
  virtual ~StateTaker() = default;
  [[nodiscard]] virtual StateWish wish(std::uint32_t epoch) = 0;
  /// After a stop perhaps of an epoch that was shown before.
  virtual void take(const StateView& state) = 0;
};

/// What ties a training to those before and after it.
struct Continuity {
  std::optional<TrainingState> from;  ///< of the same data and options, but that there may be more epochs
  StateTaker* taker = nullptr;        ///< outlives the training
};

/// train() of trainer.hpp. From a state it gives the bytes of a training that was never interrupted, on backends that
/// repeat theirs; the result has the earlier epochs' records too.
[[nodiscard]] TrainResult train(Backend& backend, const Dataset& data, const HeldOut* test, const HeldOut* validation,
                                const TrainOptions& options, const std::optional<WarmStart>& warm_start,
                                const TrainObserver& observer, const std::stop_token& stop, Continuity continuity);

}  // namespace concerto
