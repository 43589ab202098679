// The text of a control file. Where it lies and when it goes is tested with real launchers (e2e/job_test.py).
#include "comm/tls/control_file.hpp"

#include <cstddef>
#include <string>

#include <gtest/gtest.h>

namespace concerto {
namespace {

JobContact some_contact() {
  return {"night", "first:29400", "[::1]:29400", std::string(64, 'a'), std::string(64, '7'), "first", 4711};
}

TEST(JobContactText, IsReadBackOnlyWhole) {
  const std::string text = format_job_contact(some_contact());
  EXPECT_EQ(parse_job_contact(text), some_contact());
  EXPECT_FALSE(parse_job_contact(text + "more\n"));
  for (std::size_t size = 0; size < text.size(); ++size) EXPECT_FALSE(parse_job_contact(text.substr(0, size))) << size;
}

TEST(JobContactText, NoChangedByteGoesUnnoticed) {
  const std::string text = format_job_contact(some_contact());
  for (std::size_t at = 0; at < text.size(); ++at) {
    for (const char letter : {'\0', '\n', ' ', '-', '0', 'G', '\xff'}) {
      std::string changed = text;
      changed[at] = letter;
      EXPECT_EQ(parse_job_contact(changed) == some_contact(), changed == text) << changed;
    }
  }
}

TEST(JobContactText, NamesAddressesAndDigestsAreChecked) {
  for (const auto field : {&JobContact::job, &JobContact::address, &JobContact::local_address, &JobContact::fingerprint,
                           &JobContact::secret}) {
    JobContact contact = some_contact();
    contact.*field = "../x";
    EXPECT_FALSE(parse_job_contact(format_job_contact(contact))) << format_job_contact(contact);
  }
}

}  // namespace
}  // namespace concerto
