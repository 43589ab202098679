// Finds and caches AWS credentials. Keys, commands and roles of profiles are handled here, because the AWS SDK inside
// Arrow skips what it cannot use and continues under a different identity. The SDK supplies the other sources.
#include "arrow_module/s3/credentials.hpp"

#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <limits>
#include <memory>
#include <sstream>

#include <arrow/filesystem/s3fs.h>
#define BOOST_DISABLE_PRAGMA_MESSAGE  // Boost 1.74 otherwise prints a note about its own JSON parser.
#include <boost/property_tree/json_parser.hpp>

#include "arrow_module/s3/client.hpp"
#include "arrow_module/s3/process_wide.hpp"
#include "io/storage/requests.hpp"

namespace concerto::arrow_module {
namespace {

constexpr std::time_t kRenewalMarginSeconds = 300;

struct CredentialsCache {
  std::string name;
  Fields profile{};
  std::shared_ptr<const arrow::fs::S3Options> sdk{};
  Credentials credentials{};
  std::time_t valid_until = 0;
};

/// Gets credentials from the AWS SDK, which caches and renews them itself.
Credentials credentials_from_sdk(CredentialsCache& cache) {
  if (!cache.sdk) {
    if (!arrow::fs::EnsureS3Initialized().ok()) throw Error(ErrorCode::kIo, "cannot start the AWS SDK", "S3");
    cache.sdk = std::make_shared<arrow::fs::S3Options>(arrow::fs::S3Options::Defaults());
    // The SDK must be shut down before Arrow's static objects are destroyed.
    [[maybe_unused]] static const int shuts_down = std::atexit([] { (void)arrow::fs::EnsureS3Finalized(); });
  }
  for (std::string id = cache.sdk->GetAccessKey(); !id.empty();) {
    Credentials found{id, cache.sdk->GetSecretKey(), cache.sdk->GetSessionToken()};
    id = cache.sdk->GetAccessKey();
    // If the key id has changed, the SDK renewed the credentials between these calls, so read them again.
    if (id == found.id) return found;
  }
  return {};
}

/// Throws if only one of the two keys is given, so that no other source takes their place.
Credentials complete_keys(Credentials keys, const std::string& place) {
  if (keys.id.empty() == keys.secret.empty()) return keys;
  throw Error(ErrorCode::kBadInput, "only one of the access key id and the secret access key is set; set both", place);
}

Credentials keys_of_environment() {
  return complete_keys(
      {first_nonempty_env({"AWS_ACCESS_KEY_ID"}, ""), first_nonempty_env({"AWS_SECRET_ACCESS_KEY"}, ""),
       first_nonempty_env({"AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN"}, "")},
      "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
}

/// Runs a profile's `credential_process`. Returns no keys if it fails.
Credentials keys_of_command(const std::string& command) {
  std::string output;
  // NOLINTNEXTLINE(cert-env33-c,bugprone-command-processor): the user's own command
  if (FILE* const pipe = popen(command.c_str(), "re")) {
    for (int letter = 0; (letter = std::fgetc(pipe)) != EOF;) output += static_cast<char>(letter);
    if (pclose(pipe) > 0) output.clear();
  }
  try {
    std::istringstream text(output);
    boost::property_tree::ptree fields;
    boost::property_tree::read_json(text, fields);
    const std::string token = fields.get("SessionToken", "");
    return {fields.get<std::string>("AccessKeyId"), fields.get<std::string>("SecretAccessKey"),
            token == "null" ? "" : token};
  } catch (const boost::property_tree::ptree_error&) {
    return {};
  }
}

/// Returns the keys that a profile states or gets from its command, or no keys if it has neither.
Credentials keys_of_profile(const std::string& name, Fields profile) {
  profile.emplace("aws_session_token", profile["aws_security_token"]);
  if (!profile.contains("aws_access_key_id") && profile.contains("credential_process"))
    return keys_of_command(profile["credential_process"]);
  return complete_keys({profile["aws_access_key_id"], profile["aws_secret_access_key"], profile["aws_session_token"]},
                       "the AWS profile " + name);
}

/// Returns the variable or profile key that shows that the user expects signed requests, or an empty string.
std::string configured_source(const CredentialsCache& cache) {
  for (const std::string key :
       {"aws_access_key_id", "credential_process", "sso_session", "sso_start_url", "login_session"}) {
    if (cache.profile.contains(key)) return key + " in the profile " + cache.name;
  }
  for (const char* variable : {"AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
                               "AWS_CONTAINER_CREDENTIALS_FULL_URI"}) {
    if (!first_nonempty_env({variable}, "").empty()) return variable;
  }
  return "";
}

Credentials assume_role(const std::string& name, CredentialsCache& cache, int depth) {
  constexpr int kLongestChain = 8;
  Fields profile = read_profile(name).value_or(Fields());
  Fields form{{"Action", "AssumeRole"},
              {"Version", "2011-06-15"},
              {"RoleArn", profile["role_arn"]},
              {"RoleSessionName", profile.emplace("role_session_name", "concerto").first->second},
              {"DurationSeconds", profile.emplace("duration_seconds", "3600").first->second}};
  Credentials caller;
  if (profile.contains("source_profile")) {
    const Fields source = read_profile(profile["source_profile"]).value_or(Fields());
    caller = keys_of_profile(profile["source_profile"], source);
    if (caller.id.empty() && source.contains("role_arn") && depth < kLongestChain)
      caller = assume_role(profile["source_profile"], cache, depth + 1);
  } else if (profile.contains("credential_source")) {
    caller = profile["credential_source"] == "Environment" ? keys_of_environment() : credentials_from_sdk(cache);
  } else {
    std::ifstream(profile["web_identity_token_file"]) >> form["WebIdentityToken"];
    form["Action"] = "AssumeRoleWithWebIdentity";
  }
  if (!caller.id.empty() && profile.contains("external_id")) form["ExternalId"] = profile["external_id"];
  const std::string place = "the AWS profile " + name;
  if (caller.id.empty() && form["WebIdentityToken"].empty()) {
    throw Error(ErrorCode::kBadInput,
                "cannot assume the role without credentials; set a source_profile that has keys or a role, a "
                "credential_source, or a web_identity_token_file",
                place);
  }
  cache.valid_until =
      std::time(nullptr) + std::strtol(form["DurationSeconds"].c_str(), nullptr, 10) - kRenewalMarginSeconds;
  const Response response = send_to_sts(form, caller, place);
  Credentials role{response.xml_element("AccessKeyId"), response.xml_element("SecretAccessKey"),
                   response.xml_element("SessionToken")};
  if (response.status == 200 && !role.id.empty()) return role;
  const std::string answer = "cannot assume the role: STS answered " + response.reason();
  if (response.status >= 500 || response.status == 429 || response.xml_element("Code") == "Throttling")
    throw storage::TemporaryRejection(ErrorCode::kIo, answer, place);
  throw Error(ErrorCode::kBadInput, answer + "; check the profile and the role's trust policy", place);
}

Credentials find_credentials(CredentialsCache& cache) {
  if (cache.profile.contains("role_arn")) return assume_role(cache.name, cache, 0);
  Credentials keys = keys_of_profile(cache.name, cache.profile);
  if (keys.id.empty() && !cache.profile.contains("credential_process")) return credentials_from_sdk(cache);
  cache.valid_until = std::numeric_limits<std::time_t>::max();  // These keys are kept until the store rejects them.
  return keys;
}

void renew(CredentialsCache& cache, bool had_credentials) {
  cache.credentials = find_credentials(cache);
  if (!cache.credentials.id.empty()) return;
  if (had_credentials) throw storage::TemporaryRejection(ErrorCode::kIo, "cannot renew the AWS credentials", "S3");
  if (const std::string source = configured_source(cache); !source.empty())
    throw Error(ErrorCode::kBadInput, "no AWS credentials were found; correct this setting, or log in again", source);
  cache.valid_until = std::time(nullptr) + 60;  // Cache the empty result, because a failed search is slow.
}

/// Renews the credentials. If assuming a role fails temporarily, as when STS is unavailable, keeps the old credentials
/// until they expire.
void renew_or_keep(CredentialsCache& cache, bool had_credentials) {
  const std::time_t due = cache.valid_until;
  try {
    renew(cache, had_credentials);
  } catch (const storage::TemporaryRejection&) {
    cache.valid_until = due;
    if (cache.credentials.id.empty() || std::time(nullptr) >= due + kRenewalMarginSeconds) throw;
  }
}

}  // namespace

Credentials current_credentials(const Credentials* rejected) {
  CredentialsCache cache = *ProcessWide<CredentialsCache>();
  const bool had_credentials = !cache.credentials.id.empty();
  if (const std::string name = name_of_profile();
      name != cache.name || (rejected != nullptr && *rejected == cache.credentials))
    cache = {name, read_profile(name).value_or(Fields())};
  Credentials found = keys_of_environment();
  const auto source = cache.profile.find("credential_source");
  if (found.id.empty() || (source != cache.profile.end() && source->second == "Environment")) {
    if (std::time(nullptr) >= cache.valid_until) renew_or_keep(cache, had_credentials);
    found = cache.credentials;
  }
  *ProcessWide<CredentialsCache>() = cache;
  return found;
}

}  // namespace concerto::arrow_module
