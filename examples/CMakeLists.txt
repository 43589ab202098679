# Builds the example against an installed Concerto:
#   cmake -G Ninja -S examples -B build-example && cmake --build build-example
cmake_minimum_required(VERSION 4.4)
project(concerto_example LANGUAGES CXX)

find_package(Concerto REQUIRED)
add_executable(recommend recommend.cpp)
target_link_libraries(recommend PRIVATE Concerto::concerto)
