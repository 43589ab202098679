// The declarations of all commands, and the options that several of them share.
#pragma once

#include <cstdint>
#include <limits>
#include <string>
#include <vector>

#include <CLI/CLI.hpp>

#include "cli/commands/access/access.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/models/snapshot.hpp"

namespace concerto::cli {

inline constexpr std::uint64_t kMaxUint32 = std::numeric_limits<std::uint32_t>::max();
inline constexpr std::uint64_t kMaxUint64 = std::numeric_limits<std::uint64_t>::max();
inline constexpr const char* kModelHelp = "Model directory, or MODEL@VERSION";
inline constexpr const char* kMinValueHelp = "Drop interactions with a value below this number";

/// Returns a validator for an unsigned integer in this range. CLI11's own check would wrap negative numbers around, and
/// print the limits of the C++ type.
[[nodiscard]] CLI::Validator integer_validator(std::uint64_t lowest, std::uint64_t highest);
/// Returns a validator for a finite number for which `holds` is true. `limits` describes that condition in errors.
[[nodiscard]] CLI::Validator real_validator(bool (*holds)(double), const char* limits);
[[nodiscard]] CLI::Validator finite_number_validator();

/// Adds the options that describe the layout of input files, for cases in which it is not detected automatically.
void add_layout_options(CLI::App& command, const char* format_option, DataConfig& files);
/// Adds the options for the layout of input files as flags that set configuration keys in the section [data].
void add_layout_options(CLI::App& command, std::vector<config::KeyFlag>& flags);
/// Adds an option that sets a configuration key.
CLI::Option* add_key_flag(CLI::App& command, const char* flag, const char* key, const std::string& help,
                          std::vector<config::KeyFlag>& flags);
/// Adds an option whose value the help shows as FILE.
CLI::Option* add_file_option(CLI::App& command, const std::string& name, std::string& file, const std::string& help);
void add_set_option(CLI::App& command, std::vector<std::string>& overrides);
void add_threads_option(CLI::App& command, ComputeConfig& compute);
void add_backend_option(CLI::App& command, ComputeConfig& compute);
void add_min_count_option(CLI::App& command, std::uint32_t& count);
void add_catalog_options(CLI::App& command, CatalogArguments& catalog);
/// Adds the options for all of `ListOptions` except --overlap, which does not apply to similar items.
void add_list_options(CLI::App& command, ListOptions& options);
void add_overlap_option(CLI::App& command, double& overlap);
/// Rewrites --events to --event-store if its value looks like the address of an event store. Other values of --events
/// are event weights.
[[nodiscard]] std::vector<std::string> rewrite_events_option(std::vector<std::string> words);
void add_strict_flag(CLI::App& command, bool& is_strict);

// These are defined in cli_training.cpp.
void add_inspect(CLI::App& program, InspectArguments& arguments);
void add_prepare(CLI::App& program, PrepareArguments& arguments);
void add_synth(CLI::App& program, SynthArguments& arguments);
void add_train(CLI::App& program, TrainArguments& arguments);
void add_tune(CLI::App& program, TuneArguments& arguments);
void add_evaluate(CLI::App& program, EvaluateArguments& arguments);
void add_snapshot(CLI::App& program, std::string& action, SnapshotArguments& arguments);
void add_doctor(CLI::App& program, DoctorArguments& arguments);
void add_bench(CLI::App& program, BenchArguments& arguments);
void add_bench_page(CLI::App& program, BenchPageArguments& arguments);

// These are defined in cli_models.cpp.
void add_recommend(CLI::App& program, RecommendArguments& arguments);
void add_similar(CLI::App& program, SimilarArguments& arguments);
void add_audience(CLI::App& program, AudienceArguments& arguments);
void add_prune(CLI::App& program, PruneArguments& arguments);
void add_store(CLI::App& program, StoreArguments& arguments);
void add_explain(CLI::App& program, ExplainArguments& arguments);
void add_export(CLI::App& program, ExportArguments& arguments);
void add_import(CLI::App& program, ImportArguments& arguments);
void add_cold_rows_command(CLI::App& program, AddArguments& arguments);
void add_update(CLI::App& program, UpdateArguments& arguments);
void add_versions(CLI::App& program, VersionsArguments& arguments);

// These are defined in cli_access.cpp.
void add_job_command(CLI::App& program, JobArguments& arguments);
void add_serve(CLI::App& program, ServeArguments& arguments);
void add_token_command(CLI::App& program, TokenArguments& arguments);
void add_audit(CLI::App& program, AuditArguments& arguments);
void add_key_command(CLI::App& program, KeyArguments& arguments);

}  // namespace concerto::cli
