// The known names of columns, and telling a line of names from a line of data.
#include "data/text/header.hpp"

#include <algorithm>
#include <array>

#include "data/text/missing.hpp"
#include "data/text/values.hpp"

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
constexpr auto kRowNames = std::to_array<std::string_view>(
    {"", "unnamed0", "index", "rownames", "rowname", "rownumber", "rowid", "row", "id"});

bool is_known(const std::string& key, ColumnRole role) {
  const auto names = known_names(role);
  return std::find(names.begin(), names.end(), key) != names.end();
}

bool has_type(std::string_view name) {
  const std::size_t colon = name.find(':');
  if (colon == std::string_view::npos) return false;
  const std::string_view type = name.substr(colon + 1);
  return type == "token" || type == "float" || type == "token_seq" || type == "float_seq";
}

}  // namespace

std::span<const std::string_view> known_names(ColumnRole role) {
  switch (role) {
    case ColumnRole::kUser:
      return kUserNames;
    case ColumnRole::kItem:
      return kItemNames;
    case ColumnRole::kValue:
      return kValueNames;
    case ColumnRole::kTime:
      return kTimeNames;
    case ColumnRole::kRowName:
      break;
  }
  return kRowNames;
}

std::string name_key(std::string_view name) {
  if (has_type(name)) name = name.substr(0, name.find(':'));
  std::string key;
  for (const char character : name) {
    if (character >= 'A' && character <= 'Z') key += static_cast<char>(character - 'A' + 'a');
    if ((character >= 'a' && character <= 'z') || (character >= '0' && character <= '9')) key += character;
  }
  return key;
}

bool names_ids(const Fields& fields) {
  const auto names = [&](ColumnRole role) {
    return std::any_of(fields.begin(), fields.end(),
                       [&](std::string_view field) { return is_known(name_key(field), role); });
  };
  return !std::any_of(fields.begin(), fields.end(), is_number) && names(ColumnRole::kUser) && names(ColumnRole::kItem);
}

// A word that names a user or an item, and is none of them further down.
bool has_name_of_id(const std::vector<Fields>& lines) {
  const Fields& top = lines.front();
  for (std::size_t column = 0; column < top.size() && lines.size() > 1; ++column) {
    const std::string key = name_key(top[column]);
    const auto is_again = [&](const Fields& fields) { return column < fields.size() && fields[column] == top[column]; };
    if ((is_known(key, ColumnRole::kUser) || is_known(key, ColumnRole::kItem)) &&
        std::none_of(lines.begin() + 1, lines.end(), is_again)) {
      return true;
    }
  }
  return false;
}

// A header has no number in it, unless others name a user or an item: pandas calls a column of counts 0. It names a
// user and an item, or stands over a column of numbers. A field that is empty over data is a missing value, not a name;
// only the first may be, over row names.
bool is_header(const std::vector<Fields>& lines) {
  const Fields& top = lines.front();
  if (top.size() < 2) return false;
  const bool names_id = has_name_of_id(lines);
  if (!names_id && std::any_of(top.begin(), top.end(), is_number)) return false;
  bool is_over_numbers = false;
  for (std::size_t column = 0; column < top.size(); ++column) {
    std::size_t numbers = 0;
    std::size_t filled = 0;
    for (std::size_t line = 1; line < lines.size(); ++line) {
      if (column >= lines[line].size()) continue;
      numbers += is_number(lines[line][column]) ? 1 : 0;
      filled += lines[line][column].empty() ? 0 : 1;
    }
    const bool is_missing = cell_kind(top[column]) != CellKind::kData && !is_total(top[column]);
    if (column > 0 && is_missing && filled > 0) return false;
    is_over_numbers = is_over_numbers || 2 * numbers > lines.size() - 1;
  }
  return is_over_numbers || names_id || names_ids(top) || std::all_of(top.begin(), top.end(), has_type);
}

}  // namespace concerto::data
