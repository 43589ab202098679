// Joining: from a token to credentials over a real network; and everybody who is sent away.
#include "comm/tls/join.hpp"

#include <condition_variable>
#include <mutex>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/pem.h>

#include "concerto/base/error.hpp"

#include "comm/tls/networks.hpp"

namespace concerto {
namespace {

using std::chrono::milliseconds;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr milliseconds kPatience{20'000};
constexpr JoinShape kShape{3, 2};

ChannelEvents nothing(const std::shared_ptr<Channel>& /*channel*/) {
  return {};
}

/// A first launcher: its desk and what it serves.
class JoinTest : public ::testing::Test {
 protected:
  explicit JoinTest(bool stays_open = false) : desk_(authority_, token_, kShape) {
    if (stays_open) desk_.stay_open(control_secret_, false);
    network_ = make_tls_network(authority_.issue({"job", Role::kLauncher, 0, 0}), {},
                                [this](std::shared_ptr<Channel> channel) { return desk_.accept(std::move(channel)); });
    listener_ = network_->listen("127.0.0.1:0", [this](const std::shared_ptr<Channel>& channel) {
      const std::lock_guard lock(mutex_);
      accepted_.push_back(channel->peer());
      changed_.notify_all();
      return ChannelEvents{};
    });
    token_.address = listener_->address();
  }
  ~JoinTest() override { network_.reset(); }

  /// Who has been let in to what the launcher serves, once there are so many.
  std::vector<Identity> accepted(std::size_t count) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, kPatience, [&] { return accepted_.size() >= count; });
    return accepted_;
  }

  Failure refusal(const JoinToken& token, std::uint32_t node = 1, const JoinShape& shape = kShape) {
    const auto joined = JoinApplicant(node, shape).ask(token, kPatience);
    EXPECT_FALSE(joined.ok());
    return joined.ok() ? Failure{} : joined.failure();
  }
  /// Of a server of its own at the address of the token.
  Failure refusal_of(Network& server) {
    const auto listener = server.listen("127.0.0.1:0", nothing);
    JoinToken there = token_;
    there.address = listener->address();
    Failure failure = refusal(there);
    if (const auto at = failure.message.find(there.address); at != std::string::npos) {
      failure.message.replace(at, there.address.size(), "THERE");
    }
    return failure;
  }

  AdvanceToken advance_{draw_join_secret()};
  JobAuthority authority_{"job", advance_.secret};
  JoinToken token_{"job", "nowhere:1", authority_.fingerprint(), job_secret(advance_, authority_.fingerprint()),
                   32'503'680'000};
  std::string control_secret_ = draw_join_secret();
  JoinDesk desk_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Identity> accepted_;
  std::unique_ptr<Network> network_;
  std::unique_ptr<Listener> listener_;
};

TEST_F(JoinTest, ALauncherGetsCertificatesForItselfAndItsRanks) {
  auto joined = JoinApplicant(2, kShape).ask(parse_join_token(format_join_token(token_), "here"), kPatience);
  ASSERT_TRUE(joined.ok()) << joined.failure().message;
  const JoinedCredentials& mine = joined.value();
  ASSERT_EQ(mine.ranks.size(), 2U);
  EXPECT_EQ(mine.launcher.authority, authority_.certificate());
  EXPECT_NE(mine.ranks.at(4).private_key, mine.ranks.at(5).private_key);
  EXPECT_TRUE(accepted(0).empty());  // whoever comes without a certificate gets to the desk and no further
  std::size_t count = 0;
  for (const Credentials* one : {&mine.launcher, &mine.ranks.at(4), &mine.ranks.at(5)}) {
    const auto client = make_tls_network(*one);
    const auto channel = client->connect(listener_->address(), {"job", Role::kLauncher, 0, 0}, {}, kPatience);
    ASSERT_TRUE(channel.ok()) << channel.failure().message;
    EXPECT_EQ(accepted(++count).size(), count);
  }
  EXPECT_EQ(accepted(3), (std::vector<Identity>{
                             {"job", Role::kLauncher, 2, 0}, {"job", Role::kRank, 4, 1}, {"job", Role::kRank, 5, 1}}));
}

TEST_F(JoinTest, EachLauncherIsLetInOnce) {
  ASSERT_TRUE(JoinApplicant(1, kShape).ask(token_, kPatience).ok());
  const Failure again = refusal(token_);
  EXPECT_EQ(again.kind, FailureKind::kRefused);
  EXPECT_EQ(again.message,
            token_.address + ": launcher 1 has already joined; each launcher needs a unique --node-rank");
  EXPECT_TRUE(JoinApplicant(2, kShape).ask(token_, kPatience).ok());
}

/// The same while its job runs.
class LateJoinTest : public JoinTest {
 protected:
  LateJoinTest() : JoinTest(true) {}

  JoinToken late_token(std::chrono::hours life = std::chrono::hours(1)) const {
    return make_late_token({"job", token_.address, "", token_.fingerprint, control_secret_, "", 0},
                           std::chrono::system_clock::now() + life);
  }
  static std::string answer_to(JoinPurpose purpose, const JoinToken& token) {
    const auto joined = JoinApplicant(purpose).ask(token, kPatience);
    return joined ? "in" : joined.failure().message;
  }
};

TEST_F(LateJoinTest, ATokenLetsOneLauncherInWhichMayAskAgain) {
  const JoinToken token = parse_join_token(format_join_token(late_token()), "here");
  const JoinApplicant applicant(JoinPurpose::kLate);
  EXPECT_TRUE(applicant.ask(token, kPatience).ok());
  EXPECT_TRUE(applicant.ask(token, kPatience).ok());
  EXPECT_THAT(answer_to(JoinPurpose::kLate, token), HasSubstr("has already been used"));
  EXPECT_EQ(answer_to(JoinPurpose::kLate, late_token()), "in");
  EXPECT_THAT(answer_to(JoinPurpose::kLate, late_token(std::chrono::hours(-1))), HasSubstr("has expired"));
}

TEST_F(LateJoinTest, EachSecretServesOnePurpose) {
  EXPECT_THAT(answer_to(JoinPurpose::kLate, token_), HasSubstr("is valid only at the start of the job"));
  EXPECT_THAT(refusal(late_token()).message, HasSubstr("pass --join"));
  EXPECT_THAT(answer_to(JoinPurpose::kOperator, token_), HasSubstr("does not match this job"));
  EXPECT_THAT(answer_to(JoinPurpose::kOperator, late_token()), HasSubstr("does not match this job"));
  token_.secret = control_secret_;
  EXPECT_EQ(answer_to(JoinPurpose::kOperator, token_), "in");
}

TEST_F(LateJoinTest, NoDigitOfASecretCanBeChanged) {
  const JoinToken token = late_token();
  EXPECT_EQ(late_token_expiry(token.secret, control_secret_), token.expires_s);
  EXPECT_FALSE(late_token_expiry(token.secret, draw_join_secret()));
  for (std::size_t at = 0; at < token.secret.size(); ++at) {
    std::string changed = token.secret;
    changed[at] = changed[at] == '0' ? '1' : '0';
    EXPECT_FALSE(late_token_expiry(changed, control_secret_)) << at;
    EXPECT_FALSE(late_token_expiry(token.secret.substr(0, at), control_secret_)) << at;
  }
}

TEST_F(JoinTest, ADeskWithoutAControlSecretLetsNoOperatorIn) {
  token_.secret.clear();
  EXPECT_FALSE(JoinApplicant(JoinPurpose::kOperator).ask(token_, kPatience).ok());
}

TEST_F(JoinTest, AWrongSecretIsRefused) {
  JoinToken wrong = token_;
  wrong.secret = draw_join_secret();
  const Failure failure = refusal(wrong);
  EXPECT_EQ(failure.kind, FailureKind::kRefused);
  EXPECT_EQ(failure.message, token_.address + ": the secret in the join token does not match this job");
  EXPECT_TRUE(JoinApplicant(1, kShape).ask(token_, kPatience).ok());
}

TEST_F(JoinTest, AnotherAuthorityIsNotTold) {
  JoinToken wrong = token_;
  wrong.fingerprint = JobAuthority("job").fingerprint();
  const Failure failure = refusal(wrong);
  EXPECT_EQ(failure.kind, FailureKind::kMismatch);
  EXPECT_EQ(failure.message,
            token_.address + " does not belong to this job: its certificate authority has a different fingerprint");
}

TEST_F(JoinTest, AnAuthorityThatIsMerelySentAlongCertifiesNothing) {
  // A server that shows the right authority's certificate, which is no secret, beside one of another's.
  Credentials forged = JobAuthority("job").issue({"job", Role::kLauncher, 0, 0});
  forged.authority = authority_.certificate();
  const auto impostor = make_tls_network(forged, {}, nothing);
  EXPECT_THAT(refusal_of(*impostor).message, HasSubstr("the TLS certificate of THERE was rejected"));
}

TEST_F(JoinTest, OnlyTheFirstLauncherIsAsked) {
  const auto rank = make_tls_network(authority_.issue({"job", Role::kRank, 3, 1}), {}, nothing);
  EXPECT_EQ(refusal_of(*rank).message, "THERE is rank 3, not launcher 0");
  const auto without_desk = make_tls_network(authority_.issue({"job", Role::kLauncher, 0, 0}));
  EXPECT_NE(refusal_of(*without_desk).kind, FailureKind::kTimeout);  // refused, and at once
}

TEST_F(JoinTest, OtherPlansAndNobodysNumbersAreRefused) {
  const Failure plan = refusal(token_, 1, {4, 2});
  EXPECT_EQ(plan.kind, FailureKind::kConflict);
  EXPECT_THAT(plan.message, HasSubstr("launcher 0 has --nnodes 3, launcher 1 has --nnodes 4;"));
  EXPECT_THAT(refusal(token_, 1, {3, 1}).message,
              HasSubstr("has --nproc-per-node 2, launcher 1 has --nproc-per-node 1;"));
  EXPECT_THAT(refusal(token_, 0).message, HasSubstr("cannot join as launcher 0:"));
  EXPECT_THAT(refusal(token_, 3).message, HasSubstr("cannot join as launcher 3:"));
}

TEST_F(JoinTest, TheDeskDecidesByTheClockItIsGiven) {
  JoinToken token = token_;
  token.expires_s = 1'000;
  JoinDesk desk(authority_, token, kShape);
  JoinRequest request{token.secret, 1, kShape, {"", "", ""}};
  const auto at = [](int seconds) { return WallTime(std::chrono::seconds(seconds)); };
  EXPECT_EQ(desk.decide(request, at(1'000)).failure().message, "the join token has expired (0 s ago)");
  EXPECT_EQ(desk.decide(request, at(1'060)).failure().message, "the join token has expired (60 s ago)");
  EXPECT_EQ(desk.decide(request, at(999)).failure().message, "the data is not a valid certificate request");
  request.requests.pop_back();
  EXPECT_EQ(desk.decide(request, at(999)).failure().message, "invalid join request");
  request.secret = std::string(64, '0');  // is looked at first: nobody learns the rest without it
  EXPECT_EQ(desk.decide(request, at(1'060)).failure().message, "the secret in the join token does not match this job");
}

TEST_F(JoinTest, AnExpiredTokenIsRefused) {
  JoinToken expired = token_;
  expired.expires_s = 1'000;
  JoinDesk desk(authority_, expired, kShape);
  const auto late = make_tls_network(authority_.issue({"job", Role::kLauncher, 0, 0}), {},
                                     [&](std::shared_ptr<Channel> channel) { return desk.accept(std::move(channel)); });
  const Failure failure = refusal_of(*late);  // whose token says another date, which convinces nobody
  EXPECT_EQ(failure.kind, FailureKind::kRefused);
  EXPECT_THAT(failure.message, HasSubstr("THERE: the join token has expired ("));
}

TEST_F(JoinTest, NobodyThere) {
  listener_.reset();
  network_.reset();
  EXPECT_EQ(refusal(token_).kind, FailureKind::kUnreachable);
}

TEST(JoinToken, EachWrongPartIsNamedAndTheSecretIsNot) {
  const JoinToken token{"job", "[::1]:29500", std::string(64, 'a'), std::string(64, '5'), 1'700'000'000};
  const std::string text = format_join_token(token);
  EXPECT_EQ(text, "concerto-join://[::1]:29500/job?expires=1700000000&authority=" + std::string(64, 'a') +
                      "&secret=" + std::string(64, '5'));
  EXPECT_EQ(parse_join_token(text + "\n", "here"), token);
  const auto error_of = [](const std::string& wrong) -> std::string {
    try {
      (void)parse_join_token(wrong, "here");
    } catch (const Error& error) {
      EXPECT_THAT(error.what(), Not(HasSubstr("555")));
      return error.what();
    }
    return "none";
  };
  const auto with = [&](const std::string& from, const std::string& to) {
    std::string changed = text;
    return error_of(changed.replace(changed.find(from), from.size(), to));
  };
  EXPECT_EQ(error_of(""), "here: invalid join token: the token does not start with concerto-join://");
  EXPECT_EQ(with("29500", "0"), "here: invalid join token: the address is not of the form HOST:PORT");
  EXPECT_EQ(with("/job", "/a b"), "here: invalid join token: the job name is invalid");
  EXPECT_EQ(with("1700000000", "soon"), "here: invalid join token: the expiry is not a Unix timestamp in seconds");
  EXPECT_EQ(with("authority", "aut"), "here: invalid join token: the field 'authority' is missing or out of order");
  EXPECT_THAT(with("aaa", "AAA"), HasSubstr("fingerprint is not 64 lower-case hexadecimal digits"));
  EXPECT_THAT(error_of(text.substr(0, text.size() - 1)), HasSubstr("the token may be truncated"));
  EXPECT_THAT(error_of(text + "&x=1"), HasSubstr("unexpected text follows the secret"));
}

TEST_F(JoinTest, AnAnswerThatWasLostIsGivenAgain) {
  const JoinApplicant applicant(1, kShape);
  EXPECT_TRUE(applicant.ask(token_, kPatience).ok());
  const auto again = applicant.ask(token_, kPatience);
  ASSERT_TRUE(again.ok());
  const auto in_a_year = std::chrono::system_clock::now() + std::chrono::days(365);
  EXPECT_GT(validity_of(again.value().launcher.certificate, "here").until, in_a_year);
  EXPECT_GT(validity_of(again.value().launcher.authority, "here").until, in_a_year);
}

TEST_F(JoinTest, ATokenMadeInAdvanceFindsItsJobAndIsNotSent) {
  const auto shown = look_at_job(token_.address, kPatience);
  ASSERT_TRUE(shown.ok()) << shown.failure().message;
  EXPECT_EQ(redeem({draw_join_secret()}, shown.value()).failure().kind, FailureKind::kMismatch);
  const JoinToken token = redeem(advance_, shown.value()).value();
  EXPECT_NE(token.secret, advance_.secret);
  JoinToken of_another_run = token;
  of_another_run.secret = job_secret(advance_, JobAuthority("job", advance_.secret).fingerprint());
  EXPECT_EQ(refusal(of_another_run).kind, FailureKind::kRefused);
  EXPECT_TRUE(JoinApplicant(1, kShape).ask(token, kPatience).ok());
}

/// The certificate `pem` under the name, voucher included, of the certificate `named`.
std::string with_subject_of(const std::string& pem, const std::string& named) {
  const std::string both = pem + named;
  const std::unique_ptr<BIO, decltype(&BIO_free)> text(BIO_new(BIO_s_mem()), BIO_free);
  BIO_puts(text.get(), both.c_str());
  using Owner = std::unique_ptr<X509, decltype(&X509_free)>;
  const Owner changed(PEM_read_bio_X509(text.get(), nullptr, nullptr, nullptr), X509_free);
  const Owner model(PEM_read_bio_X509(text.get(), nullptr, nullptr, nullptr), X509_free);
  EXPECT_EQ(X509_set_subject_name(changed.get(), X509_get_subject_name(model.get())), 1);
  EXPECT_EQ(PEM_write_bio_X509(text.get(), changed.get()), 1);
  std::string result(BIO_ctrl_pending(text.get()), ' ');
  BIO_read(text.get(), result.data(), static_cast<int>(result.size()));
  return result;
}

TEST_F(JoinTest, AVoucherHoldsForOneKeyAndOneJob) {
  const auto is_believed = [&](const std::string& job, const std::string& pem) {
    return redeem(advance_, {"h:1", job, pem, ""}).ok();
  };
  const std::string& right = authority_.certificate();
  const std::string other = JobAuthority("job").certificate();
  EXPECT_TRUE(is_believed("job", with_subject_of(right, right)));
  EXPECT_FALSE(is_believed("job", with_subject_of(other, right)));
  EXPECT_FALSE(is_believed("job", other));
  EXPECT_FALSE(is_believed("another", right));
  EXPECT_FALSE(is_believed("job", "no certificate"));
}

TEST(JoinToken, OneMadeInAdvanceIsTakenWholeOrNotAtAll) {
  const AdvanceToken token{draw_join_secret()};
  const std::string text = format_advance_token(token);
  EXPECT_EQ(parse_advance_token(text + "\r\n", "here"), token);
  for (std::size_t i = 0; i < text.size(); ++i) {
    for (const std::string& wrong :
         {text.substr(0, i), std::string(text).insert(i, "0"), std::string(text).replace(i, 1, "X")}) {
      EXPECT_THROW((void)parse_advance_token(wrong, "here"), Error) << i;
    }
  }
}

}  // namespace
}  // namespace concerto
