// The audit log: every change, loss and reordering is found, and nothing that is added can break it.
#include "comm/audit/audit_log.hpp"

#include <numeric>

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "support/stored_files.hpp"

namespace concerto::test::of_audit_logs {
namespace {

using Lines = std::vector<std::string>;

class AuditLogs : public WithSecretFolder {
 protected:
  /// One writer's life: three records.
  void write(const std::string& what) const {
    AuditLog(path_, "launcher 0", "job", Log()).add({"joined", "rank 1", what});
  }
  /// With their ends.
  [[nodiscard]] Lines lines() const {
    Lines all;
    std::ifstream in(path_);
    for (std::string line; std::getline(in, line);) all.push_back(line + '\n');
    return all;
  }
  [[nodiscard]] AuditHead head() const { return verify_audit_log(path_, {}).head; }
  [[nodiscard]] bool is_found(const Lines& content, const std::vector<AuditHead>& heads = {}) const {
    replace(path_, std::accumulate(content.begin(), content.end(), std::string()));
    return code_thrown_by([&] { return verify_audit_log(path_, heads); }) == ErrorCode::kCorrupt;
  }

  const std::filesystem::path path_ = folder_ / "audit.jsonl";
};

TEST_F(AuditLogs, AreContinuedByOneWriterAtATime) {
  write("first");
  std::optional<AuditLog> log(std::in_place, path_, "operator 0", "rollback", Log(), AuditLog::Open::kContinue);
  const AuditHead kept = log->sync();
  EXPECT_EQ(parse_audit_head(encode_audit_head(kept)), kept);
  EXPECT_EQ(code_thrown_by([&] { write("second"); }), ErrorCode::kBadInput);
  EXPECT_TRUE(verify_audit_log(path_, {&kept, 1}).is_being_written);
  log.reset();
  const AuditVerdict verdict = verify_audit_log(path_, {&kept, 1});
  EXPECT_EQ(verdict.head.records, 5U);
  EXPECT_EQ(verdict.writers, 2U);
  EXPECT_TRUE(verdict.unclosed.empty() && !verdict.is_being_written);
  replace(path_, "another file\n");
  EXPECT_EQ(code_thrown_by([&] { write("third"); }), ErrorCode::kBadInput);
  EXPECT_EQ(read_file(path_), "another file\n");
}

TEST_F(AuditLogs, EveryChangedOrDroppedByteIsFound) {
  write("first");
  const std::string text = read_file(path_);
  ASSERT_FALSE(is_found({text}));
  for (std::size_t at = 0; at < text.size(); ++at) {
    for (const int bit : {0x01, 0x20}) {  // the next digit, the other case
      EXPECT_TRUE(is_found({std::string(text).replace(at, 1, 1, char(text[at] ^ bit))})) << at << " ^ " << bit;
    }
    EXPECT_TRUE(is_found({std::string(text).erase(at, 1)})) << at;
  }
}

TEST_F(AuditLogs, EveryDroppedRepeatedOrMovedLineIsFound) {
  for (const char* what : {"first", "second"}) write(what);
  const Lines all = lines();
  ASSERT_EQ(all.size(), 6U);
  for (std::size_t one = 0; one < all.size(); ++one) {
    for (const std::string& instead : {std::string(), all[one] + all[one]}) {
      Lines changed = all;
      changed[one] = instead;
      EXPECT_TRUE(is_found(changed)) << one;
    }
    for (std::size_t other = 0; other < one; ++other) {
      Lines swapped = all;
      std::swap(swapped[one], swapped[other]);
      EXPECT_TRUE(is_found(swapped)) << one << " and " << other;
    }
  }
}

TEST_F(AuditLogs, EveryCutIsFoundAtAWritersEndAgainstAHead) {
  write("first");
  const std::size_t first_end = read_file(path_).size();
  write("second");
  const AuditHead kept = head();
  const std::string text = read_file(path_);
  for (std::size_t size = 0; size < text.size(); ++size) {
    EXPECT_EQ(is_found({text.substr(0, size)}), size != first_end) << size;
  }
  EXPECT_TRUE(is_found({text.substr(0, first_end)}, {kept}));
}

TEST_F(AuditLogs, OneThatIsWrittenAnewUnderAnotherKeyIsFoundAgainstAHead) {
  write("the truth");
  const AuditHead kept = head();
  const Lines original = lines();
  replace(path_, "");
  write("a lie");
  const Lines anew = lines();
  EXPECT_FALSE(is_found(anew));
  EXPECT_TRUE(is_found(anew, {kept}));
  EXPECT_TRUE(is_found({original[0], anew[1], anew[2]}));
  replace(path_, original[0]);
  write("a lie");
  EXPECT_THAT(verify_audit_log(path_, {}).unclosed, testing::ElementsAre(1U));
  EXPECT_TRUE(is_found(lines(), {kept}));
}

TEST_F(AuditLogs, AnyBytesStayOneLineOfJson) {
  std::string all_bytes(256, '\0');
  std::iota(all_bytes.begin(), all_bytes.end(), '\0');
  const Lines texts = {"a\n\"},\"signature\":\"\\\r", all_bytes, std::string(100'000, '\1'),
                       std::string(9'000, '\xff')};
  {
    AuditLog log(path_, "serve", "", Log());
    for (const std::string& text : texts) log.add({text, text, text});
    for (const char* kind : {"opened", "closed"}) log.add({kind, "anybody", "only the log says these"});
  }
  EXPECT_EQ(head().records, texts.size() + 2);
  ASSERT_EQ(lines().size(), texts.size() + 2);
  for (const std::string& line : lines()) EXPECT_TRUE(nlohmann::json::accept(line));
  EXPECT_EQ(nlohmann::json::parse(lines()[1])["what"], texts[0]);
}

TEST_F(AuditLogs, AFloodOfRefusalsIsCountedAndHidesNothingElse) {
  constexpr std::size_t kFlood = 20'000;
  {
    AuditLog log(path_, "serve", "", Log());
    for (std::size_t k = 0; k < kFlood; ++k) log.add({"refused", "serve", "a stranger"});
    log.add({"snapshot", "rank 0", "1"});
  }
  std::map<std::string, std::size_t> counts;
  for (const std::string& line : lines()) {
    const auto record = nlohmann::json::parse(line);
    const std::string what = record["what"];
    counts[record["event"]] += what.ends_with("more within the same second") ? std::stoul(what) : 1;
  }
  EXPECT_EQ(counts["refused"], kFlood);
  EXPECT_EQ(counts["snapshot"], 1U);
  EXPECT_LT(head().records, kFlood);
}

}  // namespace
}  // namespace concerto::test::of_audit_logs
