// Defines the validators and options that several commands share.
#include "cli/cli_options.hpp"

#include <cmath>
#include <cstdlib>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/data/input.hpp"

#include "base/codec/decimal.hpp"
#include "keys/keys.hpp"

namespace concerto::cli {
namespace {

template <class Table>
TakeFlag into_table(Table& table, Table Config::*member) {
  return [&table, member](const config::KeyFlag& flag) {
    Config config;
    config.*member = table;
    assign_flag(flag, config);
    table = config.*member;
  };
}

}  // namespace

CLI::Validator integer_validator(std::uint64_t lowest, std::uint64_t highest) {
  const auto problem = [lowest, highest](const std::string& text) -> std::string {
    const std::optional<std::uint64_t> number = parse_exactly<std::uint64_t>(text);
    if (number && *number >= lowest && *number <= highest) return {};
    return fmt::format("must be an integer from {} to {}, not {}", lowest, highest, text);
  };
  return {problem, ""};
}

CLI::Validator real_validator(bool (*holds)(double), const char* limits) {
  const auto problem = [holds, limits](const std::string& text) -> std::string {
    char* end = nullptr;
    const double number = std::strtod(text.c_str(), &end);
    if (!text.empty() && *end == '\0' && std::isfinite(number) && holds(number)) return {};
    return fmt::format("must be a number{}, not {}", limits, text);
  };
  return {problem, ""};
}

CLI::Validator finite_number_validator() {
  return real_validator([](double) { return true; }, "");
}

TakeFlag into(config::RunSettings& settings) {
  return [&settings](const config::KeyFlag& flag) { settings.flags.push_back(flag); };
}

TakeFlag into(DataConfig& data) {
  return into_table(data, &Config::data);
}

TakeFlag into(ComputeConfig& compute) {
  return into_table(compute, &Config::compute);
}

void add_key_options(CLI::App& command, const TakeFlag& take, const std::vector<const char*>& keys, const char* group) {
  for (const char* key : keys) {
    const config::KeyOption& option = config::find_key(key)->option;
    const std::string name(option.name);
    const std::string help = fmt::format("{} ({})", option.help, key);
    const auto set = [take, name, key](const std::string& value) { take({name, key, value}); };
    CLI::Option* const added =
        option.value_name.empty()
            ? command.add_flag_callback(
                  name, [set] { set("true"); }, help)
            : command.add_option_function<std::string>(name, set, help)->type_name(std::string(option.value_name));
    added->group(group);
  }
}

void add_layout_options(CLI::App& command, const TakeFlag& take) {
  constexpr const char* kGroup = "Input file options";
  add_key_options(command, take, {"data.format"}, kGroup);
  const auto set_columns = [take](const std::vector<std::string>& parts) {
    Config config;
    config.data.columns = parse_columns(fmt::format("{}", fmt::join(parts, ",")), "--columns");
    for (const config::Key& key : config::keys_of(config)) {
      if (key.name.starts_with("data.columns.") && !has_default(key))
        take({"--columns", std::string(key.name), value_of(key).get<std::string>()});
    }
  };
  command
      .add_option_function<std::vector<std::string>>(
          "--columns", set_columns,
          "Columns of text files, by name or by number, such as user=userId,item=2,value=3,time=4. event=COLUMN "
          "selects the event types")
      ->allow_extra_args(false)
      ->group(kGroup);
  const auto take_events = [take](const config::KeyFlag& flag) {
    (void)EventWeights(flag.value, flag.flag);  // The command may read no file that would use them.
    take(flag);
  };
  add_key_options(command, take_events, {"data.events"}, kGroup);
  add_key_options(command, take, {"data.separator", "data.header", "data.encoding", "data.date_order", "data.missing"},
                  kGroup);
}

CLI::Option* add_file_option(CLI::App& command, const std::string& name, std::string& file, const std::string& help) {
  return command.add_option(name, file, help)->type_name("FILE");
}

void add_set_option(CLI::App& command, std::vector<std::string>& overrides) {
  command
      .add_option("--set", overrides,
                  "Set a configuration key, such as model.seed=2. Can be repeated. "
                  "concerto train --list-keys describes all keys")
      ->type_name("KEY=VALUE")
      ->allow_extra_args(false);
}

void add_threads_option(CLI::App& command, ComputeConfig& compute) {
  add_key_options(command, into(compute), {"compute.threads"});
}

void add_backend_option(CLI::App& command, ComputeConfig& compute) {
  add_key_options(command, into(compute), {"compute.threads", "compute.backend", "compute.gather"});
}

void add_min_count_option(CLI::App& command, std::uint32_t& count) {
  command.add_option("--min-count", count, "List only items with at least this many training interactions")
      ->check(integer_validator(1, kMaxUint32));
}

void add_strict_flag(CLI::App& command, bool& is_strict) {
  command.add_flag("--strict", is_strict,
                   "Exit with status 2, instead of warning, if a file clearly belongs to another data set");
}

void add_catalog_encoding_option(CLI::App& command, std::string& encoding) {
  add_key_options(command, [&encoding](const config::KeyFlag& flag) { encoding = flag.value; },
                  {"data.catalog_encoding"});
}

void add_catalog_options(CLI::App& command, CatalogArguments& catalog) {
  auto* const file = add_file_option(command, "--catalog", catalog.file,
                                     "Table of the items that may be listed, for titles, filters and caps");
  add_catalog_encoding_option(command, catalog.encoding);
  command
      .add_option(
          "--where", catalog.where,
          "List only items that match in the catalog, such as genre=Horror, 'brand!=Acme' or 'price<=20'. A category "
          "path includes its subcategories. Repeat it for alternative values, or for more conditions")
      ->type_name("COLUMN=VALUE")
      ->allow_extra_args(false)
      ->needs(file);
  command.add_option("--cap", catalog.cap, "List at most N items with the same value in this column of the catalog")
      ->type_name("COLUMN=N")
      ->allow_extra_args(false)
      ->needs(file);
}

void add_list_options(CLI::App& command, ListOptions& options) {
  add_file_option(command, "--recent", options.recent,
                  "Interactions that are newer than the model. They are blended with their users, and not recommended");
  command.add_option("--offset", options.offset, "Skip this many of the best items, to get a later page of each list")
      ->check(integer_validator(0, kMaxUint32));
  add_file_option(command, "--items-file", options.choice.items_file,
                  "List only the items in this file, which has one id per line or an item column");
  add_file_option(command, "--exclude-items-file", options.choice.exclude_items_file,
                  "Never list the items in this file");
  add_min_count_option(command, options.choice.min_count);
  add_catalog_options(command, options.catalog);
}

void add_overlap_option(CLI::App& command, double& overlap) {
  command
      .add_option(
          "--overlap", overlap,
          "Search approximately, so that recommendations share this fraction, such as 0.95, with the exact ones")
      ->check(real_validator([](double value) { return value > 0.0 && value <= 1.0; }, " above 0 and at most 1"));
}

void add_job_location_options(CLI::App& command, JobLocation& place) {
  auto* file = command.add_option("--control-file", place.control_file,
                                  "The control file that the first launcher was given. NAME is then optional");
  auto* access = command
                     .add_option("--access-file", place.access_file,
                                 "An access file from concerto job grant. NAME is then optional")
                     ->excludes(file);
  command.add_option("--rendezvous", place.rendezvous, "Address of the job's etcd: etcd://HOST:PORT[,HOST:PORT...]")
      ->excludes(file)
      ->excludes(access);
  const auto add = [&command](const char* name, const char* variable, std::string& path, const char* help) {
    command.add_option(name, path, help)->envname(variable);
  };
  StoreFiles& files = place.store_files;
  add("--store-authority", "CONCERTO_STORE_AUTHORITY", files.authority, "Certificate authority of etcd (PEM file)");
  add("--store-certificate", "CONCERTO_STORE_CERTIFICATE", files.certificate, "Client certificate for etcd (PEM file)");
  add("--store-key", "CONCERTO_STORE_KEY", files.private_key, "Private key of the client certificate (PEM file)");
  add("--store-credentials", "CONCERTO_STORE_CREDENTIALS", files.credentials, "File with USER:PASSWORD for etcd");
  command.add_flag("--trusted-fabric", place.is_trusted_fabric,
                   "Allow an unencrypted connection to an etcd on another machine");
}

}  // namespace concerto::cli
