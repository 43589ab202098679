// Keeps the password of a database out of messages and saved settings.
#pragma once

#include <algorithm>
#include <string>

namespace concerto {

/// Removes the passwords of all PostgreSQL URLs in a text. Valid URLs stay valid. In others, everything up to the last
/// "@" may belong to the password.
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
      const std::size_t host = url.rfind('@');
      if (const std::size_t colon = url.find(':'); host != std::string::npos && colon < host)
        url.erase(colon, host - colon);
      text.replace(begin, size, url);
    }
  }
  return text;
}

}  // namespace concerto
