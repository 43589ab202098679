// The command line by CLI11, which only the files cli*.cpp see. Each command has a function that declares its options.
#include "cli/cli.hpp"

#include <memory>
#include <new>
#include <set>
#include <system_error>

#include <CLI/CLI.hpp>
#include <unistd.h>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/error.hpp"

#include "base/formatter.hpp"
#include "cli/cli_options.hpp"
#include "cli/cli_suggestions.hpp"
#include "cli/output/wrapping.hpp"
#include "cli/process/log.hpp"

namespace concerto {
namespace {

using namespace cli;  // NOLINT: options by their names

constexpr const char* kAtRestKeyOption = "--at-rest-key";

/// Adds --at-rest-key to the commands that read or write stored files, unless they have it as a setting.
void add_at_rest_key(CLI::App& program) {
  const std::set<std::string> without{"synth", "job", "bench", "bench-page", "token", "audit"};
  for (CLI::App* command : program.get_subcommands({})) {
    if (without.contains(command->get_name())) continue;
    if (command->get_option_no_throw(kAtRestKeyOption) == nullptr)
      add_key_options(*command, [](const config::KeyFlag&) {}, {"security.at_rest_key"});
    command->get_option(kAtRestKeyOption)->check([](const std::string& given) {
      return given.empty() ? "the value is empty; pass a key, or omit the option for unencrypted files" : "";
    });
  }
}

/// Returns the key to hold while a command runs. `train` and `doctor` read the key of their configuration instead.
SharedKey read_at_rest_key(const CLI::App& command) {
  const CLI::Option* const option = command.get_option_no_throw(kAtRestKeyOption);
  if (option == nullptr || option->empty() || command.check_name("train") || command.check_name("doctor"))
    return nullptr;
  return AtRestKey::read(option->as<std::string>());
}

/// Wraps the descriptions of options, so that help fits 100 columns.
class WrappingFormatter : public HelpFormatter {
 public:
  [[nodiscard]] std::string make_option_desc(const CLI::Option* option) const override {
    constexpr std::size_t kLineWidth = 100;
    return wrap_text(option->get_description(), kLineWidth - get_column_width());
  }
};

int parse_and_run(const std::vector<std::string>& words, std::ostream& out, std::ostream& err, bool& may_lose_output) {
  CLI::App program{"Matrix factorization for recommender systems, on ratings or implicit feedback.", "concerto"};
  program.formatter(std::make_shared<WrappingFormatter>());
  program.set_version_flag("--version", std::string("concerto ") + CONCERTO_VERSION);
  program.require_subcommand(1);
  program.footer(
      "Example:\n"
      "  concerto train ratings.csv --out my.model\n"
      "  concerto recommend my.model --users 1\n\n"
      "Run concerto COMMAND --help for the options of a command, and concerto-launch --help for\n"
      "distributed training.\n\n"
      "Exit status:\n"
      "  0    Success\n"
      "  1    A system error, such as a full disk\n"
      "  2    An invalid command, configuration or data file, or too little memory or disk space to start\n"
      "  3    The new model failed a condition of output.publish_if, so the existing one was kept\n"
      "  4    Ctrl-C or SIGTERM stopped the work, and no model was replaced\n"
      "  130  Interrupted before there was anything to save");
  program.fallthrough();  // so that --quiet may stand behind the command

  bool is_quiet = false;
  program.add_flag("--quiet", is_quiet, "Log only warnings and errors. With train, print a one-line summary");
  program.add_option("--log-format")
      ->description(events::kFormatHelp)
      ->check(CLI::IsMember({"text", "json"}))
      ->envname(events::kFormatVariable);
  Commands commands{program, words};
  add_training_commands(commands);
  add_model_commands(commands);
  add_data_commands(commands);
  add_cluster_commands(commands);
  add_security_commands(commands);
  add_at_rest_key(program);
  // An unknown word may be the cause of any other problem, so it is reported first.
  const auto reject_unknown = [&] {
    if (const std::string unknown = explain_unknown_argument(program, words); !unknown.empty())
      throw Error(ErrorCode::kBadInput, unknown + " (see --help)", "command line");
  };
  try {
    program.parse(std::vector<std::string>(words.rbegin(), words.rend()));
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return program.exit(error, out, err);
    reject_unknown();
    throw Error(ErrorCode::kBadInput, std::string(error.what()) + " (see --help)", "command line");
  } catch (const Error&) {
    reject_unknown();
    throw;
  }
  const Log log = log_to(err, is_quiet);
  Console console{out, err, log, !is_quiet && !events::is_json() && &err == &std::cerr && isatty(STDERR_FILENO) == 1,
                  is_quiet};
  console.is_terminal = &out == &std::cout && isatty(STDOUT_FILENO) == 1;
  const CLI::App* const command = program.get_subcommands().front();
  const SharedKey key = read_at_rest_key(*command);
  const int status = commands.runners.at(command)(console);
  if (console.has_settled && !out.flush()) {
    log.warn("the command has done its work, but could not write to standard output");
    may_lose_output = true;
  }
  return status;
}

}  // namespace

int run_program(const std::vector<std::string>& arguments, std::ostream& out, std::ostream& err) {
  events::choose_format("concerto", arguments);
  try {
    bool may_lose_output = false;
    const int status = parse_and_run(arguments, out, err, may_lose_output);
    if (!may_lose_output && !out.flush())
      throw Error(ErrorCode::kIo, "writing failed, so the output is incomplete", "standard output");
    return status;
  } catch (const Error& error) {
    events::print(err, error);
    return exit_status(error.code());
  } catch (const std::bad_alloc&) {
    events::print(
        err, Error(ErrorCode::kOutOfMemory, "out of memory; use less data, fewer factors or fewer threads", "memory"));
  } catch (const std::system_error& error) {
    const bool lacks_thread = error.code() == std::errc::resource_unavailable_try_again;
    const std::string hint = lacks_thread ? "memory: cannot start another thread; " : "";
    events::print(err, Error(ErrorCode::kIo, hint + error.what()));
  } catch (const std::exception& error) {
    events::print(err, Error(ErrorCode::kIo, error.what()));
  }
  return 1;
}

}  // namespace concerto
