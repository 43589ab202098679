// The C++ library as a program, for the test that compares the front ends (python/tests/front_ends_test.py). It reads
// {"data", "settings", "questions"} from standard input, and prints the training's warnings and each answer as JSON.
#include <algorithm>
#include <iostream>

#include <concerto.hpp>
#include <nlohmann/json.hpp>

namespace {

using Json = nlohmann::json;

concerto::SettingValue setting_of(const Json& value) {
  if (value.is_boolean()) return value.get<bool>();
  if (value.is_number_integer()) return value.get<std::int64_t>();
  if (value.is_number()) return value.get<double>();
  if (value.is_string()) return value.get<std::string>();
  return value.get<std::vector<std::string>>();
}

Json json_of(const std::vector<concerto::ScoredItem>& list) {
  Json pairs = Json::array();
  for (const auto& [item, score] : list) pairs.push_back(Json::array({item, score}));
  return pairs;
}

/// The result refers to `among`, `excluded` and `recent`.
concerto::RecommendOptions options_of(const Json& question, std::span<const concerto::RowIndex> among,
                                      const concerto::Ratings* excluded, const concerto::Ratings* recent) {
  using Texts = std::vector<std::string>;
  concerto::RecommendOptions options{.count = question.value("top", 10U),
                                     .include_seen = question.value("include_seen", false),
                                     .exclude = question.contains("exclude") ? excluded : nullptr,
                                     .among = among,
                                     .min_count = question.value("min_count", 1U),
                                     .popular_fallback = question.value("fallback", false),
                                     .recent = question.contains("recent") ? recent : nullptr,
                                     .offset = question.value("offset", 0U),
                                     .exclude_items = question.value("exclude_items", Texts())};
  const Json where = question.value("where", Json::object());
  for (const auto& [column, comparisons] : where.items()) {
    for (const auto& [comparison, values] : comparisons.items())
      options.catalog.conditions.push_back({column, comparison, values.get<Texts>()});
  }
  const Json caps = question.value("cap", Json::object());
  for (const auto& [column, most] : caps.items()) options.catalog.cap.push_back(column + '=' + most.dump());
  return options;
}

Json answer(concerto::Recommender& model, const Json& question, const concerto::Log& log) {
  const auto file = [&](const char* key) {
    return question.contains(key) ? model.read(question.at(key).get<std::string>()) : concerto::Ratings();
  };
  if (question.contains("catalog")) model.set_catalog(question.at("catalog").get<std::string>(), log);
  const concerto::Ratings excluded = file("exclude");
  const concerto::Ratings recent = file("recent");
  std::vector<concerto::RowIndex> among;
  for (const std::string& item : question.value("allow", std::vector<std::string>()))
    among.push_back(model.model().item_ids.find(item).value());
  std::ranges::sort(among);
  concerto::RecommendOptions options = options_of(question, among, &excluded, &recent);
  options.log = log;
  const concerto::Ratings history = file("history");
  if (question.contains("history") && (question.contains("test") || question.contains("similar")))
    options.history = &history;
  Json result = Json::object();
  if (question.contains("test")) {
    const concerto::Evaluation evaluation =
        model.evaluate_with(file("test"), {.metrics = question.at("metrics"), .log = log, .recommend = options});
    for (const auto& [name, value] : evaluation.model.values) result[name] = value;
    for (const auto& [name, value] : evaluation.popularity.value().values) result["popularity " + name] = value;
    result["users_evaluated"] = evaluation.model.users_evaluated;
    result["unknown_users"] = evaluation.model.unknown_users;
  } else if (question.contains("similar")) {
    const std::string item = question.at("similar");
    std::optional<std::string> user;
    if (question.contains("user")) user = question.at("user").get<std::string>();
    result[item] = json_of(model.similar_items({item}, options, user).front());
  } else if (question.contains("history")) {
    for (const auto& [user, list] : model.recommend_from_with(history, options)) result[user] = json_of(list);
  } else {
    const std::vector<std::string> users = question.at("users");
    const auto lists = model.recommend_with(users, options);
    for (std::size_t k = 0; k < users.size(); ++k) result[users[k]] = json_of(lists[k]);
  }
  return result;
}

}  // namespace

int main() try {
  const Json task = Json::parse(std::cin);
  concerto::Settings settings;
  for (const auto& [key, value] : task.at("settings").items()) settings.emplace_back(key, setting_of(value));
  std::vector<std::string> warnings;
  const concerto::Log log([&warnings](concerto::LogLevel level, const std::string& line) {
    if (level == concerto::LogLevel::kWarning) warnings.push_back(line);
  });
  const concerto::Config config = concerto::make_config(settings);
  concerto::Recommender model =
      concerto::train(concerto::Ratings::read_for(task.at("data").get<std::string>(), config), config, {}, {}, log);
  Json results = Json::array({Json::array({nullptr, warnings})});
  for (const Json& question : task.at("questions")) {
    warnings.clear();
    const Json result = answer(model, question, log);
    results.push_back(Json::array({result, warnings}));
  }
  std::cout << results << '\n';
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
