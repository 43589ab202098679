// In every encoding, an owner and its receivers end up with the same bits.
#include "cluster/sync/row_codec.hpp"

#include <array>
#include <memory>
#include <tuple>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "compute/backends.hpp"
#include "job_cases.hpp"

namespace concerto::test {
namespace {

/// Worker 0 owns all rows. The parameters are the encoding, and whether rows have biases.
class RowCodecTest : public ::testing::TestWithParam<std::tuple<RowEncoding, bool>> {
 protected:
  static TrainOptions codec_options() {
    TrainOptions options;
    options.rank = 7;  // Encoded rows then need padding.
    options.objective.biases = std::get<1>(GetParam());
    return options;
  }

  /// Changes the owner's rows as a solver would, and publishes them.
  std::vector<Piece> publish(const std::vector<bool>& absent) {
    return codec.publish(owner, route, encoding, absent, [&] {
      FactorTable& table = owner.factors();
      for (const RowIndex row : {1U, 2U, 4U, 7U}) {
        for (float& value : table.row(row)) value += static_cast<float>(random.uniform()) - 0.5F;
        if (shape.biases) table.biases()[row] += static_cast<float>(random.uniform());
      }
      solved = table;
    });
  }

  bool install(const Piece& piece, Rank receiver) {
    RowStore& store = receivers.at(receiver - 1);
    const RowRoute incoming = make_route(store, RowsByPeer(4), store, {sent[receiver], {}, {}, {}});
    return codec.install(piece, incoming, store, incoming.received);
  }

  void expect_equal_copies(const std::vector<Piece>& pieces) {
    for (Rank receiver = 1; receiver < 4; ++receiver) {
      ASSERT_TRUE(install(pieces.at(receiver), receiver));
      for (const RowIndex row : sent[receiver])
        EXPECT_EQ(receivers[receiver - 1].digest({row, row + 1}), owner.digest({row, row + 1})) << "row " << row;
    }
  }

  RowEncoding encoding = std::get<0>(GetParam());
  Random random{1};
  ThreadPool pool{1};
  std::unique_ptr<Backend> backend = make_cpu_backend(pool);
  TrainingRun run{*backend, skewed_data().ratings, {}, {}, codec_options(), {}};
  RowCodec codec{run};
  TableShape shape{8, run.options.rank, run.objective.biases};
  RowStore owner{*backend, FactorTable(shape)};
  std::array<RowStore, 3> receivers{RowStore(*backend, FactorTable(shape)), RowStore(*backend, FactorTable(shape)),
                                    RowStore(*backend, FactorTable(shape))};
  RowsByPeer sent{{}, {1, 2, 7}, {1, 2, 7}, {2, 4}};
  RowRoute route = make_route(owner, sent, owner, RowsByPeer(4));
  FactorTable solved;
};

TEST_P(RowCodecTest, ReceiversGetTheBitsThatTheOwnerKeeps) {
  const float tolerance = encoding == RowEncoding::kExact ? 0.0F : encoding == RowEncoding::kInt16 ? 1e-4F : 0.03F;
  for (int version = 0; version < 5; ++version) {
    const std::vector<Piece> pieces = publish(std::vector(4, false));
    expect_equal_copies(pieces);
    EXPECT_LE(largest_difference(owner.factors(), solved, {0, shape.rows}), tolerance);
    EXPECT_EQ(pieces[3].bytes(), 2 * codec.width(encoding) * sizeof(float));
    EXPECT_EQ(pieces[1].payload, pieces[2].payload) << "equal lists share their bytes";
  }
}

TEST_P(RowCodecTest, AnAbsentWorkerNeedsOnlyTheNewestVersion) {
  const std::vector<bool> absent{false, false, true, false};
  const std::vector<Piece> missed = publish(absent);
  ASSERT_TRUE(install(missed[1], 1) && install(missed[3], 3));
  const std::vector<Piece> newest = publish(absent);
  EXPECT_EQ(newest[1].encoding, encoding);
  EXPECT_EQ(newest[2].encoding, encoding == RowEncoding::kChanges ? RowEncoding::kExact : encoding);
  expect_equal_copies(newest);
  expect_equal_copies(publish(std::vector(4, false)));
}

TEST_P(RowCodecTest, RowsThatAreOnlyReadDoNotChange) {
  (void)publish(std::vector(4, false));
  owner.assign(solved);
  (void)codec.publish(owner, route, encoding, std::vector(4, false), {});
  EXPECT_TRUE(same_bytes(owner.factors(), solved));
}

TEST_P(RowCodecTest, APieceOfAnotherSizeIsNotInstalled) {
  EXPECT_FALSE(install(publish(std::vector(4, false))[3], 1));
  EXPECT_FALSE(install({}, 1));
  EXPECT_TRUE(same_bytes(receivers[0].factors(), FactorTable(shape)));
}

TEST_P(RowCodecTest, RowsOfSgdKeepTheirRatesAndCanBePassedOnUnchanged) {
  const std::size_t floats = packed_floats(shape, true);
  std::vector<float> packed(3 * floats);
  for (float& value : packed) value = static_cast<float>(random.uniform()) - 0.5F;
  const std::vector<float> encoded = codec.encode_with_rates(packed);
  EXPECT_EQ(encoded.size(), 3 * (codec.width(RowEncoding::kInt16) + 1));
  const std::vector<float> rounded = codec.decode_with_rates(encoded);
  ASSERT_EQ(rounded.size(), packed.size());
  for (std::size_t k = 0; k < packed.size(); ++k)
    EXPECT_NEAR(rounded[k], packed[k], k % floats < shape.rank ? 0x1p-16 : 0.0) << k;
  EXPECT_EQ(codec.decode_with_rates(codec.encode_with_rates(rounded)), rounded);
}

INSTANTIATE_TEST_SUITE_P(Encodings, RowCodecTest,
                         ::testing::Combine(::testing::Values(RowEncoding::kExact, RowEncoding::kInt16,
                                                              RowEncoding::kInt8, RowEncoding::kChanges),
                                            ::testing::Bool()));

}  // namespace
}  // namespace concerto::test
