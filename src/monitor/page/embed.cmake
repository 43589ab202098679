# Writes the C++ source that holds the page of a run (src/monitor/job_page.hpp).
#   cmake -DFOLDER=src/monitor/page -DOUT=monitor_page.cpp -P embed.cmake
cmake_minimum_required(VERSION 3.25)
file(READ "${FOLDER}/index.html" page)
file(WRITE "${OUT}" "// Written by embed.cmake.
#include \"monitor/job_page.hpp\"

std::string_view concerto::monitor::page_skeleton() {
  return R\"embedded(${page})embedded\";
}
")
