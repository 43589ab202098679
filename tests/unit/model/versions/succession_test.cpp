// A writer that was taken for lost changes nothing when it goes on, and its successor knows how far it had come.
#include "model/versions/succession.hpp"

#include <chrono>
#include <filesystem>
#include <future>
#include <optional>

#include <gtest/gtest.h>

#include "io/lock_file.hpp"
#include "model/model_writer.hpp"
#include "unit/model/model_support.hpp"

namespace concerto::test {
namespace {

TEST(Succession, AFencedWriterHoldsNobodyUpAndReplacesNothing) {
  const TemporaryFolder scratch;
  Model model = small_model();

  StagedModel frozen(scratch / "m");
  StagedFile report(scratch / "report");
  const StagedModel of_another_run(scratch / "m");
  const LockFile turn(scratch / ".m.turn");
  revoke_staged(frozen.folder());
  fence_model_writers(scratch / "m", {});
  revoke_staged_for(scratch / "report", {});
  save_model(model, scratch / "m");
  EXPECT_THROW(frozen.commit(model, {}), Error);
  EXPECT_THROW(report.commit(), Error);
  EXPECT_TRUE(complete_if_placed(model, scratch / "m"));
  EXPECT_TRUE(std::filesystem::exists(of_another_run.folder()));
}

TEST(Succession, AWaitWithALimitLeavesTheLockToItsHolder) {
  const TemporaryFolder scratch;
  const LockFile holder(scratch / "lock");
  std::optional<LockFile>(std::in_place, scratch / "lock", std::chrono::milliseconds(20)).reset();
  EXPECT_TRUE(stays_locked(scratch / "lock", {}));
}

TEST(Succession, ALivingWriterIsWaitedFor) {
  const TemporaryFolder scratch;
  std::optional<StagedFile> report(std::in_place, scratch / "report");
  auto fencing = std::async(std::launch::async, [&] { revoke_staged_for(scratch / "report", std::chrono::hours(1)); });
  EXPECT_EQ(fencing.wait_for(std::chrono::milliseconds(20)), std::future_status::timeout);
  EXPECT_NO_THROW(report->commit());
  report.reset();
  fencing.get();
  EXPECT_TRUE(std::filesystem::exists(scratch / "report"));
}

TEST(Succession, OnlyTheSameModelIsMadeCurrent) {
  const TemporaryFolder scratch;
  const ModelTarget target(scratch / "m", "a", true);
  Model model = small_model();
  model.trained.epochs = 2;
  EXPECT_FALSE(complete_if_placed(model, target));
  save_model(model, {target.directory, target.tag, false});
  Model other = small_model();
  other.trained = model.trained;
  other.items.row(2)[1] += 1.0F;
  EXPECT_FALSE(complete_if_placed(other, target));
  EXPECT_FALSE(current_version(target.directory));
  EXPECT_TRUE(complete_if_placed(model, target));
  EXPECT_EQ(current_version(target.directory), "a");
}

}  // namespace
}  // namespace concerto::test
