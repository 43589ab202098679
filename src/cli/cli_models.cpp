// The options and help texts of the commands that use a trained model.
#include <fmt/format.h>

#include "cli/cli_options.hpp"
#include "cli/commands/access/access.hpp"

namespace concerto::cli {
namespace {

/// Adds an option for a list of ids. Values are split at commas only after the model is loaded, because an id may
/// itself contain a comma.
CLI::Option* add_id_list_option(CLI::App& command, const char* name, std::vector<std::string>& ids, const char* side) {
  const std::string help =
      fmt::format("{} ids separated by commas, or all. Repeat the option for ids that contain commas", side);
  return command.add_option(name, ids, help)->allow_extra_args(false);
}

void add_top_option(CLI::App& command, std::uint32_t& top, const char* help) {
  command.add_option("--top", top, help)->check(integer_validator(1, kMaxUint32))->capture_default_str();
}

void add_list_output(CLI::App& command, ListArguments& list) {
  command.add_option("--output-format", list.format,
                     "Output format: tsv, csv, json (one object per line), excel (an .xlsx workbook in which ids stay "
                     "text), or parquet. The default follows the name of --out, or else is tsv");
  command.add_flag("--write-header", list.writes_header,
                   "Write the column names as the first row of tsv, csv or excel");
  add_file_option(command, "--out", list.out, "Write to this file, atomically, instead of standard output");
}

/// Adds the options that `recommend` and `similar` share. `ids` is "users" or "items", for the help of --fallback.
void add_item_list_options(CLI::App& command, ItemListArguments& arguments, const char* ids) {
  add_list_options(command, arguments);
  add_file_option(command, "--exclude", arguments.exclude,
                  "Leave out the items that the user has interacted with in this file, in addition to those that the "
                  "model stores as seen");
  command.add_flag("--include-seen", arguments.include_seen,
                   "Allow the items that the model stores as seen by the user");
  command.add_option(
      "--fallback", arguments.fallback,
      fmt::format("Set to popular to list the most popular items for {} that the model does not know", ids));
  add_list_output(command, arguments.list);
  add_strict_flag(command, arguments.is_strict);
  add_backend_option(command, arguments.compute);
  add_layout_options(command, into(arguments.files));
}

void declare_recommend(CLI::App& command, RecommendArguments& arguments) {
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  add_id_list_option(command, "--users", arguments.users, "User");
  add_file_option(
      command, "--users-file", arguments.users_file,
      "Recommend to the users in this file, which has one id per line or a user column. Unknown users are skipped "
      "with a warning");
  add_file_option(
      command, "--history", arguments.history,
      "Recommend to the users in this file from the interactions in it (fold-in). They need not be in the model");
  add_top_option(command, arguments.top, "Number of items for each user");
  add_overlap_option(command, arguments.overlap);
  command
      .add_option(
          "--part", arguments.part,
          "Split the users into N equal parts and recommend only to part K, so that N machines can share the work")
      ->type_name("K/N");
  command.add_option("--scores", arguments.scores,
                     "Print other scores: rating clips them to the range of the training ratings, and share prints the "
                     "fraction of all items that score lower for the user");
  command.add_option("--clip", arguments.clip, "--clip range is the same as --scores rating");
  command
      .add_option("--min-value", arguments.min_value,
                  "Fold in only interactions with at least this value. The default is the one used in training")
      ->check(finite_number_validator());
  add_item_list_options(command, arguments, "users");
  command.footer(
      "Each line of the output has a user, an item and a score. If no users are given, they are those of\n"
      "--recent.\n\n"
      "Examples:\n"
      "  concerto recommend my.model --users 1,2 --top 5\n"
      "  concerto recommend my.model --users all --write-header --out top.csv\n"
      "  concerto recommend my.model --history new-users.csv");
}

void declare_similar(CLI::App& command, SimilarArguments& arguments) {
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  add_id_list_option(command, "--items", arguments.items, "Item")->required();
  add_top_option(command, arguments.top, "Number of similar items for each item");
  auto* const user = command.add_option("--user", arguments.user, "Leave out the items that this user has seen");
  add_file_option(command, "--history", arguments.history,
                  "Take the user's seen items from this file instead of the model");
  add_item_list_options(command, arguments, "items");
  for (const char* name : {"--history", "--recent", "--exclude", "--include-seen"})
    command.get_option(name)->needs(user);
  command.footer(
      "Each line of the output has an item, a similar item, and the cosine of their embeddings.\n\n"
      "Example:\n"
      "  concerto similar my.model --items 260 --top 5");
}

void declare_audience(CLI::App& command, AudienceArguments& arguments) {
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  add_id_list_option(command, "--items", arguments.items, "Item")->required();
  add_top_option(command, arguments.top, "Number of users for each item");
  add_file_option(command, "--exclude", arguments.exclude,
                  "Also leave out the users who have interacted with the item in this file");
  command.add_flag("--include-seen", arguments.include_seen,
                   "Allow the users for whom the model stores the item as seen");
  add_list_output(command, arguments.list);
  add_threads_option(command, arguments.compute);
  arguments.compute.backend = "cpu";
  command.footer(
      "Each line of the output has an item, a user and a score.\n\n"
      "Example:\n"
      "  concerto audience my.model --items 260 --top 1000");
}

void declare_explain(CLI::App& command, ExplainArguments& arguments) {
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  command.add_option("--user", arguments.user, "User id")->required();
  command.add_option("--item", arguments.item, "Id of the item whose score is explained")->required();
  add_file_option(command, "--history", arguments.history, "The user's interactions. The default is the training data");
  add_top_option(command, arguments.top, "Number of interactions to show");
  add_catalog_options(command, arguments.catalog);
  add_list_output(command, arguments.list);
  add_backend_option(command, arguments.compute);
  add_layout_options(command, into(arguments.files));
  command.footer(
      "Each line of the output has an item that the user interacted with, and its contribution to the score.\n"
      "A softmax model gives the cosine similarity of each of the user's items instead. Otherwise,\n"
      "the contributions add up to the score that recommend --history would give, apart from the mean\n"
      "rating and the item's bias.\n\n"
      "Example:\n"
      "  concerto explain my.model --user 1 --item 318");
}

void declare_serve(CLI::App& command, ServeArguments& arguments) {
  constexpr std::uint64_t kMostCount = 10'000'000;
  const auto add = [&command](const char* name, auto& value, const char* help) {
    return command.add_option(name, value, help)->capture_default_str();
  };
  command.add_option("SOURCE", arguments.source, "Model directory, MODEL@VERSION, or the name of a running job");
  add("--listen", arguments.listen,
      "HOST:PORT to listen on; port 0 chooses a free port. An address other than loopback needs --certificate, "
      "--private-key and --tokens");
  add("--certificate", arguments.certificate, "TLS certificate chain of the server (PEM file)");
  add("--private-key", arguments.private_key, "Private key of the certificate (PEM file)");
  add("--tokens", arguments.tokens, "Token file from concerto token. Requests must then carry one of its tokens");
  command
      .add_option(
          "--allow-host", arguments.allowed_hosts,
          "Accept this name in the Host header, in addition to localhost, for example behind a proxy. Can be repeated")
      ->type_name("NAME")
      ->allow_extra_args(false)
      ->delimiter(',');
  add("--drain-delay", arguments.drain_delay,
      "After SIGTERM, keep answering requests for this time, such as 5s, while /readyz reports 503");
  add("--audit-log", arguments.audit_log,
      "File in which denied requests, erasures, merges and requests by operators are recorded");
  add("--exclude", arguments.exclude,
      "Do not recommend items that the user has interacted with in this file, in addition to those that the model "
      "stores as seen");
  command.add_flag("--include-seen", arguments.include_seen,
                   "Allow the items that the model stores as seen by the user");
  add("--items-file", arguments.items_file,
      "Recommend only the items in this file, which has one id per line or an item column");
  add("--exclude-items-file", arguments.exclude_items_file, "Never recommend the items in this file");
  add_min_count_option(command, arguments.min_count);
  add_catalog_options(command, arguments.catalog);
  add_overlap_option(command, arguments.overlap);
  add("--event-store", arguments.event_store,
      "Accept writes, and record them in this SQLite file or at this postgresql:// URL")
      ->type_name("STORE");
  add("--event-cache", arguments.event_cache, "Memory for the latest events of the users who were asked for last");
  add("--cache", arguments.cache,
      "Memory for factors, such as 1GiB; other factors are read on demand. For a running job this limits only the user "
      "factors");
  add("--max-body", arguments.max_body, "Maximum size of a request body");
  add("--max-list", arguments.max_list_length, "Maximum length of an id list or a batch, and the maximum of top")
      ->check(integer_validator(1, kMostCount));
  add("--max-connections", arguments.max_connections,
      "Maximum number of connections. Beyond it, the connection that has been idle longest is closed")
      ->check(integer_validator(1, kMostCount));
  add("--rate", arguments.rate, "Maximum requests per second for each token or client address; 0 means no limit")
      ->check(integer_validator(0, kMostCount));
  add("--time-limit", arguments.time_limit,
      "Timeout that applies separately to receiving a request, computing the response, and sending it");
  add("--refresh", arguments.refresh, "For a running job: how often the item factors are fetched at level eventual");
  add("--checkpoints", arguments.snapshots,
      "For a running job: the path of its checkpoint directory on this machine, for requests with at=");
  add_job_location_options(command, arguments.job);
  add_layout_options(command, into(arguments.files));
  add_threads_option(command, arguments.compute);
  add_key_options(command, [&arguments](const config::KeyFlag& flag) { arguments.at_rest_key = flag.value; },
                  {"security.at_rest_key"});
  command.footer(
      "Example:\n"
      "  concerto serve my.model &\n"
      "  curl 'localhost:8080/recommend?user=1&top=3'\n\n"
      "The page at / lets you explore the model. If the model is replaced, the new one is served within about two\n"
      "seconds. The server exits with status 0 on SIGTERM or Ctrl-C, or when the job finishes training.\n"
      "SIGHUP reloads the certificate, the tokens, the catalog and the files with exclusions.");
}

void declare_export(CLI::App& command, ExportArguments& arguments) {
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  command.add_option("--output-format", arguments.format,
                     "Output format: npy, safetensors, text or parquet. Required unless --out ends in .parquet");
  command.add_option("--out", arguments.out, "Directory to write, or a file for safetensors and parquet")
      ->type_name("PATH")
      ->required();
  command.add_flag("--for-index", arguments.is_for_index,
                   "Fold the biases into the vectors, so that an inner-product index ranks as the model does");
  command.footer(
      "Example:\n"
      "  concerto export my.model --output-format npy --out factors");
}

void declare_import(CLI::App& command, ImportArguments& arguments) {
  command.add_option("FACTORS", arguments.factors, "What export writes in the format npy, text or parquet")->required();
  command.add_option("--out", arguments.out, "Model directory to write")->type_name("PATH")->required();
  command.add_option("--tag", arguments.tag, "Write the model as a version with this name")->type_name("NAME");
  command.add_option("--objective", arguments.objective,
                     "explicit or implicit. The default is explicit if FACTORS contains mean.txt or biases");
  add_set_option(command, arguments.overrides);
  command.footer(
      "FACTORS contains users.npy and items.npy, with their ids in user_ids.txt and item_ids.txt. Without\n"
      "these, the rows are numbered from 0. It may instead contain users.txt and items.txt, in which each\n"
      "line has an id and its factors, separated by tabs. Set the hyperparameters that the factors were\n"
      "trained with, because fold-in, explain and update use them.\n\n"
      "Example:\n"
      "  concerto import factors --out my.model --set model.alpha=1 --set model.regularization=0.05");
}

void declare_update(CLI::App& command, UpdateArguments& arguments) {
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  command.add_option("DATA", arguments.data, "File with the new interactions");
  command.add_option("--out", arguments.out, "Model directory to write, which may be MODEL")
      ->type_name("PATH")
      ->required();
  command.add_option("--tag", arguments.tag, "Write the result as a version with this name")->type_name("NAME");
  add_file_option(command, "--history", arguments.history,
                  "All earlier interactions. Required if the model does not store them");
  command
      .add_option("--event-store", arguments.event_store,
                  "Learn the new events of this store, and remove its erased users")
      ->type_name("STORE");
  const auto add_removal = [&command](const std::string& side, UpdateArguments::Ids& ids) {
    command
        .add_option("--remove-" + side, ids.words,
                    "Remove these " + side + ", separated by commas, with their stored interactions")
        ->type_name("IDS")
        ->allow_extra_args(false);
    add_file_option(command, "--remove-" + side + "-file", ids.file,
                    "Remove the " + side + " in this file, which has one id per line or a column of ids");
  };
  add_removal("users", arguments.remove_users);
  add_removal("items", arguments.remove_items);
  add_key_options(command, into(arguments.compute), {"compute.backend", "compute.threads"});
  add_layout_options(command, into(arguments.files));
  command.footer(
      "Only the users and items in DATA are computed again, which is much faster than training. The\n"
      "result stores all interactions, so it can be updated again without --history. If another process\n"
      "replaces MODEL in the meantime, the update starts again from that model. The backend\n"
      "auto uses a GPU only for a large update, and reference is not available.\n\n"
      "Examples:\n"
      "  concerto update my.model today.csv --out my.model\n"
      "  concerto update my.model --remove-users ann,bob --out my.model");
}

void declare_add(CLI::App& command, AddArguments& arguments) {
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  add_file_option(command, "--item-features", arguments.item_features, "File with the features of the new items");
  add_file_option(command, "--user-features", arguments.user_features, "File with the features of the new users");
  add_catalog_encoding_option(command, arguments.encoding);
  command.add_option("--out", arguments.out, "Model directory to write. The default is MODEL")->type_name("PATH");
  command.add_option("--tag", arguments.tag, "Write the result as a version with this name")->type_name("NAME");
  command.footer(
      "The model must have been trained with features, and the files need the same columns. Nothing is\n"
      "trained, so no other score changes. Ids that have interactions keep their factors.\n\n"
      "Example:\n"
      "  concerto add my.model --item-features new-products.csv");
}

void declare_versions(CLI::App& command, VersionsArguments& arguments) {
  command.add_option("MODEL", arguments.model, "Model directory that was written with output.tag")->required();
  command.add_option("ACTION", arguments.action, "One of the actions below. The default is list");
  command.add_option("NAME", arguments.names, "Version names");
  command.add_option("--ids", arguments.ids, "For diff: the number of added and of removed ids to show")
      ->check(integer_validator(0, kMaxUint32))
      ->capture_default_str();
  command.add_flag("--json", arguments.is_json, "Print one line of JSON");
  command.footer(
      "Actions:\n"
      "  list            List the versions, and mark the current one\n"
      "  diff A [B]      Compare the settings, data, metrics and ids of A with B or the current version\n"
      "  use NAME        Verify a version and make it current\n"
      "  back            Return to the version that was current before\n"
      "  remove NAME...  Delete versions other than the current one\n\n"
      "In other commands, MODEL means the current version and MODEL@NAME any version.\n\n"
      "With --json, diff prints the two names as from and to, the keys that differ under settings, trained\n"
      "and metrics, and for users and items the fields kept, gained, lost, gained_ids and lost_ids. The other\n"
      "actions print current, which may be null, and versions, oldest first. Each version has name, current,\n"
      "bytes, trained, metrics and config. Corruption is reported in a field problem.\n\n"
      "Example:\n"
      "  concerto versions my.model diff 2026-01-30");
}

}  // namespace

void add_model_commands(Commands& commands) {
  commands.heading = "Model commands";
  commands.add("recommend", "Print the top-N recommendations for users", declare_recommend, run_recommend);
  commands.add("similar", "Print the most similar items, by cosine similarity", declare_similar, run_similar);
  commands.add("audience", "Print the users who score highest for items", declare_audience, run_audience);
  commands.add("explain", "Show which interactions led to a recommendation", declare_explain, run_explain);
  commands.add("serve", "Serve recommendations over HTTP, from a model or a running job", declare_serve, run_serve);
  commands.add("export", "Export the user and item embeddings", declare_export, run_export);
  commands.add("import", "Make a model from user and item embeddings", declare_import, run_import);
  commands.add("update", "Add new interactions to a model, or remove users and items", declare_update, run_update);
  commands.add("add", "Add new items or users to a model from their features", declare_add, run_add);
  commands.add("versions", "List, compare and switch the versions of a model", declare_versions, run_versions);
}

}  // namespace concerto::cli
