// Workers divide files evenly and in order, also if these cannot be cut, or only at some places.
#include "table/bytes/file_shares.hpp"

#include <gmock/gmock.h>

namespace concerto::data {
namespace {

using testing::Each;
using testing::ElementsAre;
using testing::Le;

FileCuts nowhere(const PartFile& /*file*/) {
  return std::vector<std::uint64_t>();
}

/// Returns the bytes of each worker's share, and checks that the shares cover the files in order.
std::vector<std::uint64_t> share_sizes(const std::vector<std::uint64_t>& sizes, std::size_t workers,
                                       const std::function<FileCuts(const PartFile&)>& find_cuts) {
  std::vector<PartFile> files;
  files.reserve(sizes.size());
  for (const std::uint64_t size : sizes) files.push_back({"part", size});
  std::vector<std::uint64_t> covered(files.size());
  std::vector<std::uint64_t> shares(workers);
  for (Share share{0, workers}; share.index < workers; ++share.index) {
    const std::vector<ByteRange> ranges = share_byte_ranges(files, share, find_cuts);
    for (std::size_t k = 0; k < files.size(); ++k) {
      EXPECT_EQ(ranges[k].begin, std::exchange(covered[k], ranges[k].end));
      shares[share.index] += ranges[k].end - ranges[k].begin;
    }
  }
  EXPECT_EQ(covered, sizes);
  return shares;
}

TEST(FileShares, EachWorkerGetsOneOfAsManyNearlyEqualFiles) {
  EXPECT_THAT(share_sizes({990, 1000, 1005, 1010}, 4, nowhere), ElementsAre(990, 1000, 1005, 1010));
  EXPECT_THAT(share_sizes({1010, 1005, 0, 1000, 990}, 4, nowhere), ElementsAre(1010, 1005, 1000, 990));
  std::vector<std::uint64_t> growing;
  for (std::uint64_t size = 1000; size < 1640; size += 10) growing.push_back(size);
  EXPECT_EQ(share_sizes(growing, growing.size(), nowhere), growing);
}

TEST(FileShares, ALargeFileGetsAWorkerOfItsOwn) {
  EXPECT_THAT(share_sizes({100, 100, 900, 100, 100}, 3, nowhere), ElementsAre(200, 900, 200));
  EXPECT_THAT(share_sizes({900}, 3, nowhere), ElementsAre(900, 0, 0));
}

TEST(FileShares, FilesThatCanBeCutEvenOutTheOthers) {
  const auto only_large = [](const PartFile& file) { return file.size > 1000 ? FileCuts() : nowhere(file); };
  EXPECT_THAT(share_sizes({700, 2600, 700}, 4, only_large), Each(Le(1001)));
}

TEST(FileShares, RowGroupsAreSharedLikeFiles) {
  const auto halves = [](const PartFile& file) { return std::vector<std::uint64_t>{0, file.size / 2}; };
  EXPECT_THAT(share_sizes({1980, 2020}, 4, halves), ElementsAre(990, 990, 1010, 1010));
}

TEST(FileShares, FewOfManyFilesAreOpened) {
  const std::vector<PartFile> files(10'000, {"part", 1000});
  std::size_t opened = 0;
  (void)share_byte_ranges(files, {3, 7}, [&opened](const PartFile& file) {
    ++opened;
    return nowhere(file);
  });
  EXPECT_LE(opened, 2 * 7);
}

}  // namespace
}  // namespace concerto::data
