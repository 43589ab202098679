// See spread_rows.hpp. The first worker announces each request, and all workers then serve it together.
#include "cluster/run/spread_rows.hpp"

#include <exception>
#include <memory>
#include <utility>

#include "base/progress/activity.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "cluster/run/shared_ranking.hpp"
#include "train/lost_rows.hpp"

namespace concerto {
namespace {

/// Returns the rows on the first worker.
FactorTable gather_batch(RankSteps& steps, const TableShards& shards, const Model& model, RowRange batch) {
  const TableShape shape{batch.size(), model.users.rank(), model.users.shape().biases};
  const std::size_t floats = packed_floats(shape, false);
  std::vector<std::size_t> sizes(steps.ranks());
  std::vector<RowRange> in_order;
  std::vector<float> mine;
  for (Rank owner = 0; owner < steps.ranks(); ++owner) {
    for (const RowRange rows : rows_within(owned_rows(shards, owner), batch)) {
      in_order.push_back({rows.begin - batch.begin, rows.end - batch.begin});
      sizes[owner] += rows.size() * floats * sizeof(float);
      if (owner != steps.rank()) continue;
      const std::size_t before = mine.size();
      mine.resize(before + rows.size() * floats);
      pack_rows(spread_reader(model)(rows), {}, {0, rows.size()}, &mine[before]);
    }
  }
  std::vector<float> all(steps.rank() == 0 ? batch.size() * floats : 0);
  steps.gather(std::as_bytes(std::span(mine)), std::as_writable_bytes(std::span(all)), sizes);
  if (steps.rank() != 0) return {};
  FactorTable table(shape);
  const float* next = all.data();
  for (const RowRange rows : in_order) next = unpack_rows(next, rows, table, {});
  return table;
}

class FirstWorkerService {
 public:
  FirstWorkerService(RankSteps& steps, const TableShards& shards, const Model& model, Engine* engine)
      : steps_(&steps), shards_(&shards), model_(&model), engine_(steps.ranks() > 1 ? engine : nullptr) {
    if (engine_ != nullptr) ranking_ = std::make_unique<SharedRanking>(engine_->backend());
  }

  /// On the first worker. Returns what the work has thrown.
  std::exception_ptr lead(const std::function<void(const RowReader&)>& work) {
    std::exception_ptr failure;
    if (engine_ != nullptr) engine_->share_ranking(std::bind_front(&FirstWorkerService::share_items, this));
    try {
      const OwedWork owed;
      work(spread_reader(*model_) ? std::bind_front(&FirstWorkerService::read_rows, this) : RowReader());
    } catch (const std::exception&) {
      failure = std::current_exception();
    }
    if (engine_ != nullptr) engine_->share_ranking({});
    if (broken_by_) std::rethrow_exception(broken_by_);
    ask({}, [] {});
    return failure;
  }

  /// On the others.
  void follow() {
    for (;;) {
      Request request;
      steps_->broadcast(0, std::as_writable_bytes(std::span(&request, 1)));
      if (request.kind == Kind::kEnd) return;
      if (request.kind == Kind::kRows) {
        const WorkingThread working;
        (void)gather_batch(*steps_, *shards_, *model_, request.rows);
        continue;
      }
      steps_->work_as_team([&](const data::Team& team) {
        request.kind == Kind::kItems ? ranking_->share_items(team, nullptr, {})
                                     : (void)ranking_->rank(team, nullptr, nullptr);
      });
    }
  }

 private:
  enum class Kind : std::uint32_t { kEnd, kRows, kItems, kRanking };
  struct Request {
    Kind kind = Kind::kEnd;
    RowRange rows{};
  };

  /// The work may catch an error, but the other workers have stopped serving it then.
  void ask(Request request, const std::function<void()>& serve) {
    try {
      if (!broken_by_) {
        const PeerWait waiting;
        steps_->broadcast(0, std::as_writable_bytes(std::span(&request, 1)));
        return serve();
      }
    } catch (const std::exception&) {
      broken_by_ = std::current_exception();
    }
    if (request.kind == Kind::kEnd) std::rethrow_exception(broken_by_);
    throw Error(ErrorCode::kCancelled, "a worker was lost while its factors were being read");
  }

  FactorTable read_rows(RowRange rows) {
    FactorTable table;
    ask({Kind::kRows, rows}, [&] { table = gather_batch(*steps_, *shards_, *model_, rows); });
    return table;
  }

  Ranker::TopK share_items(const FactorTable& items, std::span<const RowIndex> tie_order) {
    ask({Kind::kItems},
        [&] { steps_->work_as_team([&](const data::Team& team) { ranking_->share_items(team, &items, tie_order); }); });
    return [this](const FactorTable& users, const TopKQuery& query) {
      TopKResult lists;
      ask({Kind::kRanking},
          [&] { steps_->work_as_team([&](const data::Team& team) { lists = ranking_->rank(team, &users, &query); }); });
      return lists;
    };
  }

  RankSteps* steps_;
  const TableShards* shards_;
  const Model* model_;
  Engine* engine_;
  std::unique_ptr<SharedRanking> ranking_;
  std::exception_ptr broken_by_;
};

}  // namespace

std::vector<RowRange> read_rows_on_demand(Model& model, Side side, Backend& backend, const Dataset& data,
                                          TrainOptions options) {
  const bool is_users = side == Side::kUsers;
  FactorTable& table = is_users ? model.users : model.items;
  std::vector<RowRange> held = table.held();
  options.objective = model.objective;
  FactorTable own = std::exchange(table, FactorTable::partial(table.shape()));
  (is_users ? model.read_users : model.read_items) =
      complete_rows_of(backend, data, options, side, std::move(own), is_users ? model.items : model.users);
  return held;
}

std::size_t locate_rows(RankSteps& steps, std::span<const RowRange> held, TableShards& shards) {
  std::vector<std::byte> mine;
  mine.reserve(shards.blocks.size());
  for (const RowRange rows : shards.blocks) mine.push_back(has_rows(held, rows) ? std::byte{1} : std::byte{0});
  const std::vector<std::string> holdings = gather_messages(steps, mine);
  std::size_t lost = 0;
  for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
    const auto holds = [b](const std::string& of_worker) { return of_worker.at(b) != 0; };
    if (holds(holdings[shards.owners[b]])) continue;
    const auto holder = std::ranges::find_if(holdings, holds);
    if (holder == holdings.end()) {
      ++lost;
    } else {
      shards.owners[b] = static_cast<Rank>(holder - holdings.begin());
    }
  }
  return lost;
}

void work_with_all_rows(RankSteps& steps, const ShardPlan& plan, const Model& model,
                        const std::function<void(const RowReader&)>& work, Engine* engine) {
  FirstWorkerService service(steps, plan.of(spread_side(model)), model, engine);
  std::exception_ptr failure;
  if (steps.rank() == 0) {
    failure = service.lead(work);
  } else {
    service.follow();
  }
  steps.work_together([&] {
    if (failure) std::rethrow_exception(failure);
  });
}

}  // namespace concerto
