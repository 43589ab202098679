// See column_names.hpp. The lists of words are in lower case, and separated by spaces.
#include "table/layout/column_names.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <vector>

#include "table/text/parse_number.hpp"
#include "table/text/values.hpp"

namespace concerto::data {
namespace {

// docs/files.md has these lists too.
constexpr auto kUserNames = std::to_array<std::string_view>(
    {"userid",  "user",         "users",      "uid",       "customerid", "customer",  "visitorid",
     "visitor", "memberid",     "member",     "accountid", "account",    "clientid",  "client",
     "buyerid", "buyer",        "reviewerid", "reviewer",  "playerid",   "player",    "readerid",
     "reader",  "personid",     "person",     "login",     "username",   "sessionid", "session",
     "kunde",   "kundennummer", "kundennr",   "nutzer",    "cliente"});
constexpr auto kItemNames = std::to_array<std::string_view>(
    {"itemid",     "item",          "items",     "iid",           "movieid",   "movie",       "filmid",    "film",
     "productid",  "product",       "asin",      "isbn",          "bookid",    "book",        "articleid", "article",
     "trackid",    "track",         "songid",    "song",          "artistid",  "artist",      "albumid",   "album",
     "businessid", "business",      "gameid",    "game",          "videoid",   "video",       "newsid",    "news",
     "recipeid",   "recipe",        "stockcode", "sku",           "courseid",  "course",      "animeid",   "anime",
     "jokeid",     "joke",          "articleno", "articlenumber", "productno", "productcode", "itemno",    "itemnumber",
     "artikel",    "artikelnummer", "artikelnr", "produkt",       "producto",  "produit"});
constexpr auto kValueNames = std::to_array<std::string_view>(
    {"rating",   "ratings", "score",     "stars",      "starrating", "bookrating", "userrating", "overall",
     "value",    "count",   "playcount", "plays",      "listens",    "clicks",     "views",      "purchases",
     "quantity", "qty",     "weight",    "preference", "frequency",  "bewertung",  "menge",      "anzahl"});
constexpr auto kTimeNames = std::to_array<std::string_view>(
    {"timestamp", "unixreviewtime", "unixtime", "time", "datetime", "date", "eventtime", "reviewtime", "reviewdate",
     "createdat", "ratedat", "invoicedate", "orderdate", "purchasedate", "ts", "tdat", "datum"});

constexpr std::string_view kUserNouns =
    "user usr customer cust client member visitor buyer shopper consumer purchaser reviewer rater player reader "
    "listener viewer subscriber patron borrower student learner guest household person account kunde kunden kd kun "
    "nutzer benutzer cliente usuario utilisateur utente klant \u7528\u6237 \u5ba2\u6237";
constexpr std::string_view kItemNouns =
    "item product prod sku asin isbn upc ean gtin article stock goods movie film book track song game video recipe "
    "course anime business restaurant cafe hotel venue poi listing beer wine artikel art mat produkt producto produit "
    "produto prodotto articulo \u5546\u54c1 \u4ea7\u54c1";
// These weaker nouns get half the score, so that a column with one of the nouns above is preferred.
constexpr std::string_view kOtherUserNouns = "session cookie anonymous profile email reviewers";
constexpr std::string_view kOtherItemNouns =
    "artist album page url content post title variant material barcode app place repo repository";
constexpr auto kIdWords = std::to_array<std::string_view>(
    {"uuid", "guid", "objectid", "id",   "key",    "number", "nummer",      "num",        "nbr",
     "no",   "nr",   "codigo",   "code", "cod",    "cd",     "idx",         "identifier", "hash",
     "ref",  "sk",   "fk",       "pk",   "unique", "pseudo", "\u7f16\u53f7"});
constexpr auto kLabelWords = std::to_array<std::string_view>(
    {"email", "name", "title", "uri", "url", "slug", "purchased", "description", "desc"});

using Words = std::vector<std::string>;

/// Splits a name into lower-case words at punctuation, at digits, before each run of capitals, and between ASCII and
/// other scripts.
Words words_of_name(std::string_view name) {
  if (has_type_suffix(name)) name = name.substr(0, name.find(':'));
  const auto kind_of = [](unsigned char letter) {
    if (letter >= 'a' && letter <= 'z') return 'a';
    if (letter >= 'A' && letter <= 'Z') return 'A';
    if (letter >= '0' && letter <= '9') return '0';
    return letter >= 0x80 ? 'u' : ' ';
  };
  Words words;
  char before = ' ';
  for (const char letter : name) {
    const char kind = kind_of(letter);
    const bool continues = kind == before || (kind == 'a' && before == 'A');
    before = kind;
    if (kind == ' ') continue;
    if (!continues) words.emplace_back();
    words.back() += kind == 'A' ? static_cast<char>(letter - 'A' + 'a') : letter;
  }
  return words;
}

/// Scores `name` as the name of an id column. Such a name has one of the words in `nouns` or `other_nouns`, optionally
/// followed by words such as "key" or "name", and optionally preceded by any other words.
int id_score(std::string_view name, std::string_view nouns, std::string_view other_nouns) {
  if (has_listed_word(name, "is has per of new total sales seller host job parent previous prev next referrer image"))
    return 0;
  if (is_in_word_list(name_key(name), "tracknumber trackno tracknum")) return 0;  // A position on an album, not an id.
  Words words = words_of_name(name);
  std::erase(words, "s");  // Drop the possessive "s", as in "person's name".
  const auto is_noun = [&](std::string_view word) {
    return is_in_word_list(word, nouns) || is_in_word_list(word, other_nouns);
  };
  // Removes one of `endings` from the name, even from a single word such as "customerkey". Returns the ending's 1-based
  // position in the list, or 0.
  const auto take_ending = [&](std::span<const std::string_view> endings) {
    for (int place = 0; place < std::ssize(endings) && !words.empty(); ++place) {
      if (!words.back().ends_with(endings[place])) continue;
      const std::string stem = words.back().substr(0, words.back().size() - endings[place].size());
      if (stem.empty() ? words.size() == 1 : !is_noun(stem)) continue;
      words.back() = stem;
      if (stem.empty()) words.pop_back();
      return place + 1;
    }
    return 0;
  };
  for (const std::string_view ending : {"userid", "customerid", "itemid", "productid"}) {
    // Split a run-together name such as "shopitemid".
    if (words.size() == 1 && words[0].ends_with(ending)) words = {words[0], std::string(ending)};
  }
  bool is_key = words.size() == 2 && std::ranges::count(kIdWords, words.front()) > 0;  // As in "id_cliente".
  if (is_key) words.erase(words.begin());
  while (take_ending(kIdWords) > 0) is_key = true;
  const int label = is_key ? 0 : take_ending(kLabelWords);
  if (words.empty() || !is_noun(words.back()) || (!is_key && is_in_word_list(words.back(), "stock kd kun art mat")))
    return 0;
  const int score = is_key ? kPlainIdNameScore : kClearNameScore - 20 - 2 * label;
  return (score - (words.size() > 1 ? 30 : 0)) / (is_in_word_list(words.back(), nouns) ? 1 : 2);
}

int value_score(std::string_view name) {
  if (has_listed_word(name, "id key avg average mean date time stock available")) return -1;
  constexpr std::string_view kOfInteraction =
      "rating stars score quantity quantities qty units review reviews user customer my star given overall value order "
      "ordered purchased sold sales line transaction val";
  const bool is_clear = std::ranges::all_of(
      words_of_name(name), [&](const std::string& word) { return is_in_word_list(word, kOfInteraction); });
  const bool is_rating = has_listed_word(name, "rating ratings stars overall") ||
                         is_in_word_list(name_key(name), "review reviewscore userscore myscore");
  if (is_in_word_list(name_key(name), "quantityordered cnt")) return kClearNameScore;
  if (!is_clear) return 0;
  if (is_rating) return kClearNameScore + 1;
  return has_listed_word(name, "quantity quantities qty units") ? kClearNameScore : 0;
}

int time_score(std::string_view name) {
  const std::string key = name_key(name);
  const auto contains = [&](std::initializer_list<std::string_view> stems) {
    return std::ranges::any_of(stems, [&](std::string_view stem) { return key.contains(stem) || name.contains(stem); });
  };
  if (contains({"birth", "geburt", "signup", "regist", "join", "releas", "publi", "launch", "expir", "since", "export",
                "ship", "deliver", "liefer", "due", "return", "updat", "modif", "approv"}) ||
      has_listed_word(name, "dob born first account customer member user end last")) {
    return -1;
  }
  if (!contains({"time", "date", "stamp", "datum", "zeit", "\u65f6\u95f4", "\u65e5\u671f"}) &&
      !has_listed_word(name, "t ts dt at on when day epoch created fecha data"))
    return 0;
  const bool is_of_event =
      contains({"order", "tran", "txn",    "trx",  "purchas", "invoice", "sale",     "sold", "event",  "visit",
                "click", "view", "listen", "play", "watch",   "rat",     "checkout", "loan", "borrow", "action"});
  return is_of_event ? kClearNameScore : kClearNameScore / 2;
}

/// Returns whether the name of a list column matches `known`, the name of one element. For example, "item_ids",
/// "item_id_list" and "events.item_id" match "itemid", and "items.id" matches "item".
bool matches_list_name(std::string_view name, std::string_view known) {
  if (name.ends_with(".id")) name.remove_suffix(3);
  std::string key = name_key(innermost_name(name));
  for (const std::string_view suffix : {"list", "seq", "sequence", "array", "s"}) {
    if (key != known && key.ends_with(suffix)) key.resize(key.size() - suffix.size());
  }
  return key == known;
}

}  // namespace

std::span<const std::string_view> known_names(ColumnRole role) {
  constexpr std::array<std::span<const std::string_view>, 4> kByRole = {kUserNames, kItemNames, kValueNames,
                                                                        kTimeNames};
  return kByRole[static_cast<std::size_t>(role)];
}

bool is_known_name(std::string_view name, ColumnRole role) {
  return std::ranges::count(known_names(role), name_key(name)) > 0;
}

bool has_type_suffix(std::string_view name) {
  const std::size_t colon = name.find(':');
  if (colon == std::string_view::npos) return false;
  const std::string_view type = name.substr(colon + 1);
  return type == "token" || type == "float" || type == "token_seq" || type == "float_seq";
}

std::string name_key(std::string_view name) {
  if (has_type_suffix(name)) name = name.substr(0, name.find(':'));
  std::string key = in_lower_case(name);
  std::erase_if(key, [](char letter) { return (letter < 'a' || letter > 'z') && (letter < '0' || letter > '9'); });
  return key;
}

bool is_in_word_list(std::string_view word, std::string_view words) {
  for (std::size_t at = words.find(word); at != std::string_view::npos; at = words.find(word, at + 1)) {
    const std::size_t end = at + word.size();
    if ((at == 0 || words[at - 1] == ' ') && (end == words.size() || words[end] == ' ')) return true;
  }
  return false;
}

bool has_listed_word(std::string_view name, std::string_view words) {
  return std::ranges::any_of(words_of_name(name),
                             [words](const std::string& word) { return is_in_word_list(word, words); });
}

int basket_name_score(std::string_view name) {
  return id_score(name, "order transaction invoice basket cart receipt bill ticket visit", "");
}

int name_score(std::string_view name, ColumnRole role) {
  const std::span<const std::string_view> known = known_names(role);
  if (const auto found = std::ranges::find(known, name_key(name)); found != known.end())
    return kKnownNameScore + static_cast<int>(known.end() - found);
  if (role == ColumnRole::kUser) return id_score(name, kUserNouns, kOtherUserNouns);
  if (role == ColumnRole::kItem) return id_score(name, kItemNouns, kOtherItemNouns);
  return role == ColumnRole::kValue ? value_score(name) : time_score(name);
}

bool is_name_of_ratings(std::string_view name) {
  const std::string key = name_key(name);
  return is_in_word_list(key, "overall rate review") ||
         std::ranges::any_of(std::array{"rating", "stars", "score", "grade", "vote", "bewertung"},
                             [&](const char* word) { return key.contains(word); });
}

bool is_name_of_counts(std::string_view name) {
  return !is_name_of_ratings(name) &&
         has_listed_word(name,
                         "quantity quantities quantityordered qty units count counts cnt playcount play plays listens "
                         "streams click clicks view views pageviews visits downloads purchases frequency freq menge "
                         "anzahl cantidad");
}

int list_name_score(std::string_view name, ColumnRole role) {
  std::vector<std::string_view> known(known_names(role).begin(), known_names(role).end());
  if (role == ColumnRole::kItem) {
    known.insert(known.end(),
                 {"aid", "history", "sequence", "basket", "cart", "event", "interaction", "click", "view", "purchase"});
  }
  const auto found = std::ranges::find_if(known, [name](std::string_view one) { return matches_list_name(name, one); });
  return static_cast<int>(known.end() - found);
}

std::string_view innermost_name(std::string_view name) {
  return name.substr(name.rfind('.') + 1);
}

bool is_selected_name(std::string_view name, std::string_view setting) {
  const std::string key = name_key(setting);
  return !setting.empty() && !is_digits(setting) && (name == setting || (!key.empty() && name_key(name) == key));
}

bool has_user_and_item_names(const Fields& fields) {
  const auto names = [&](ColumnRole role) {
    return std::ranges::any_of(fields, [role](auto field) { return name_score(field, role) >= kClearNameScore; });
  };
  return std::ranges::none_of(fields, is_number) && names(ColumnRole::kUser) && names(ColumnRole::kItem);
}

}  // namespace concerto::data
