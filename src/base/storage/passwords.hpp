// Keeps the password of a database out of messages and saved settings.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace concerto {

/// Returns the position of the "?" before the parameters of a URL, which may contain an "@". Returns npos if there is
/// none, or if it may be part of a password. `url` begins after the scheme.
[[nodiscard]] inline std::size_t url_parameters_begin(std::string_view url) {
  const std::size_t mark = url.find('?');
  if (url.find('=', mark) == std::string_view::npos) return std::string_view::npos;
  const std::string_view server = url.substr(0, std::min(mark, url.find('/', 2)));
  const bool ends_with_port = server.find_last_not_of("0123456789") == server.rfind(':');
  return ends_with_port || server.find('@') != std::string_view::npos || server.find(':') == std::string_view::npos
             ? mark
             : std::string_view::npos;
}

/// Removes the passwords of all PostgreSQL URLs in a text. The URLs stay valid.
[[nodiscard]] inline std::string without_passwords(std::string text) {
  for (const char* const scheme : {"postgresql:/", "postgres:/"}) {
    for (std::size_t at = text.find(scheme); at != std::string::npos; at = text.find(scheme, at + 1)) {
      const std::size_t begin = text.find('/', at);
      const std::size_t size = std::min(text.find_first_of(" \n\"", begin), text.size()) - begin;
      std::string url = text.substr(begin, size);
      for (std::size_t key = url.find("password="); key != std::string::npos; key = url.find("password=", key + 1)) {
        const std::size_t value = url.find('=', key) + 1;
        url.erase(value, url.find('&', value) - value);
      }
      const std::size_t host = url.rfind('@', url_parameters_begin(url));
      if (const std::size_t colon = url.find(':'); host != std::string::npos && colon < host)
        url.erase(colon, host - colon);
      text.replace(begin, size, url);
    }
  }
  return text;
}

}  // namespace concerto
