# A program outside Concerto that uses the installed Concerto::cluster. library_test.py builds and runs it.
cmake_minimum_required(VERSION 3.25)
project(cluster_program LANGUAGES CXX)

find_package(Concerto 0.1 REQUIRED COMPONENTS cluster)
add_executable(cluster_program main.cpp)
# Linking every object shows that the archive lacks nothing, also for the functions that main.cpp does not call.
target_link_libraries(cluster_program PRIVATE "$<LINK_LIBRARY:WHOLE_ARCHIVE,Concerto::cluster>")
