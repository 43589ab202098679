// The options and help texts of the commands that use a trained model.
#include <fmt/format.h>

#include "cli/cli_options.hpp"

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
  command
      .add_option("--output-format,--format", list.format,
                  "Output format: tsv, csv, json (one object per line), excel (an .xlsx workbook in which ids stay "
                  "text), or parquet")
      ->each([&list](const std::string&) { list.is_format_given = true; })
      ->capture_default_str();
  command.add_flag("--write-header", list.writes_header,
                   "Write the column names as the first row of tsv, csv or excel");
  add_file_option(
      command, "--out", list.out,
      "Write to this file, atomically, instead of standard output. Without --output-format, a name that ends in "
      ".parquet selects Parquet");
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
  add_layout_options(command, "--input-format", arguments.files);
}

}  // namespace

void add_recommend(CLI::App& program, RecommendArguments& arguments) {
  CLI::App& command = *program.add_subcommand("recommend", "Print the top-N recommendations for users");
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
      "  concerto recommend my.model --users all --output-format csv --write-header --out top.csv\n"
      "  concerto recommend my.model --history new-users.csv");
}

void add_similar(CLI::App& program, SimilarArguments& arguments) {
  CLI::App& command = *program.add_subcommand("similar", "Print the most similar items, by cosine similarity");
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

void add_audience(CLI::App& program, AudienceArguments& arguments) {
  CLI::App& command = *program.add_subcommand("audience", "Print the users who score highest for items");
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

void add_prune(CLI::App& program, PruneArguments& arguments) {
  CLI::App& command = *program.add_subcommand("prune", "Delete old events from the event store of a server");
  command.add_option("STORE", arguments.store, "SQLite file or postgresql:// URL")->required();
  command
      .add_option("MODEL", arguments.models,
                  "The models that use the store, besides followed ones. An event is kept until all their versions "
                  "have learned it")
      ->required();
  command
      .add_option("--older-than", arguments.older_than,
                  "Keep the events that were received within this time, which may be 0")
      ->capture_default_str();
  add_file_option(command, "--out", arguments.out, "Write the events to this new, unencrypted CSV file first");
  command
      .add_option("--archive", arguments.archive,
                  "Move the events to this directory. The store records it, so training and later prunes use it too")
      ->type_name("DIR");
  command.footer(
      "If the store has no archive, later training runs have the deleted events only if you add them to\n"
      "the data.\n\n"
      "Example:\n"
      "  concerto prune events.db my.model --older-than 90d --out old-events.csv");
}

void add_store(CLI::App& program, StoreArguments& arguments) {
  CLI::App& command = *program.add_subcommand("store", "Move an event store, or change what it records");
  command.add_option("ACTION", arguments.action, "One of the actions below")
      ->check(CLI::IsMember({"move", "adopt", "forget", "retire"}))
      ->required();
  command.add_option("STORE", arguments.store, "SQLite file or postgresql:// URL")->required();
  command.add_option("ARGUMENT", arguments.argument, "See the actions")->required();
  command.footer(
      "Actions:\n"
      "  move STORE TARGET   Move everything to a new or empty store, and close STORE. Stop its servers\n"
      "                      first. Models and the archive need no change. Repeat it if interrupted\n"
      "  adopt STORE NAME    Accept the models of the store with this name, which a refusal shows. That\n"
      "                      store's events, archive and erasures are not taken over\n"
      "  forget STORE DIR    Do without the events whose files are missing from the archive DIR\n"
      "  retire STORE MODEL  Let pruning no longer wait for a model that train --follow has kept fresh\n\n"
      "Example:\n"
      "  concerto store move events.db postgresql://shop@db.example/shop");
}

void add_explain(CLI::App& program, ExplainArguments& arguments) {
  CLI::App& command = *program.add_subcommand("explain", "Show which interactions led to a recommendation");
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  command.add_option("--user", arguments.user, "User id")->required();
  command.add_option("--item", arguments.item, "Id of the item whose score is explained")->required();
  add_file_option(command, "--history", arguments.history, "The user's interactions. The default is the training data");
  add_top_option(command, arguments.top, "Number of interactions to show");
  add_catalog_options(command, arguments.catalog);
  add_list_output(command, arguments.list);
  add_backend_option(command, arguments.compute);
  add_layout_options(command, "--input-format", arguments.files);
  command.footer(
      "Each line of the output has an item that the user interacted with, and its contribution to the score.\n"
      "A softmax model gives the cosine similarity of each of the user's items instead. Otherwise,\n"
      "the contributions add up to the score that recommend --history would give, apart from the mean\n"
      "rating and the item's bias.\n\n"
      "Example:\n"
      "  concerto explain my.model --user 1 --item 318");
}

void add_export(CLI::App& program, ExportArguments& arguments) {
  CLI::App& command = *program.add_subcommand("export", "Export the user and item embeddings");
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  command.add_option("--output-format,--format", arguments.format,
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

void add_import(CLI::App& program, ImportArguments& arguments) {
  CLI::App& command = *program.add_subcommand("import", "Make a model from user and item embeddings");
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

void add_update(CLI::App& program, UpdateArguments& arguments) {
  CLI::App& command = *program.add_subcommand("update", "Add new interactions to a model, or remove users and items");
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  command.add_option("DATA", arguments.data, "File with the new interactions");
  command.add_option("--out", arguments.out, "Model directory to write, which may be MODEL")
      ->type_name("PATH")
      ->required();
  command.add_option("--tag", arguments.tag, "Write the result as a version with this name")->type_name("NAME");
  add_file_option(command, "--history", arguments.history,
                  "All earlier interactions. Required if the model does not store them");
  command.add_flag("--again", arguments.learns_again, "Learn DATA even if the model has already learned it");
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
  command.add_option("--backend", arguments.compute.backend,
                     "Where to compute: cpu, cuda or cuda:N. The default, auto, uses a GPU for a large update");
  add_threads_option(command, arguments.compute);
  add_layout_options(command, "--input-format", arguments.files);
  command.footer(
      "Only the users and items in DATA are computed again, which is much faster than training. The\n"
      "result stores all interactions, so it can be updated again without --history. If another process\n"
      "replaces MODEL in the meantime, the update starts again from that model.\n\n"
      "Examples:\n"
      "  concerto update my.model today.csv --out my.model\n"
      "  concerto update my.model --remove-users ann,bob --out my.model");
}

void add_cold_rows_command(CLI::App& program, AddArguments& arguments) {
  CLI::App& command = *program.add_subcommand("add", "Add new items or users to a model from their features");
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  add_file_option(command, "--item-features", arguments.item_features, "File with the features of the new items");
  add_file_option(command, "--user-features", arguments.user_features, "File with the features of the new users");
  command.add_option("--out", arguments.out, "Model directory to write. The default is MODEL")->type_name("PATH");
  command.add_option("--tag", arguments.tag, "Write the result as a version with this name")->type_name("NAME");
  command.footer(
      "The model must have been trained with features, and the files need the same columns. Nothing is\n"
      "trained, so no other score changes. Ids that have interactions keep their factors.\n\n"
      "Example:\n"
      "  concerto add my.model --item-features new-products.csv");
}

void add_versions(CLI::App& program, VersionsArguments& arguments) {
  CLI::App& command = *program.add_subcommand("versions", "List, compare and switch the versions of a model");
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

}  // namespace concerto::cli
