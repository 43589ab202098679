# Writes the C++ source that holds the description of the interface and its page (src/serve/pages.hpp).
#   cmake -DFOLDER=src/serve/page -DOUT=serve_pages.cpp -P embed.cmake
cmake_minimum_required(VERSION 3.25)
file(READ "${FOLDER}/openapi.json" description)
file(READ "${FOLDER}/index.html" page)
file(WRITE "${OUT}" "// Written by embed.cmake.
#include \"serve/pages.hpp\"

std::string_view concerto::serve::api_description() {
  return R\"embedded(${description})embedded\";
}

std::string_view concerto::serve::api_page() {
  return R\"embedded(${page})embedded\";
}
")
