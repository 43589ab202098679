// The program `concerto`. Everything it does is in cli.cpp and the commands.
#include <iostream>
#include <string>
#include <vector>

#include "cli/cli.hpp"
#include "io/storage/readership.hpp"

int main(int count, char** words) {
  concerto::storage::derive_outputs_from_sources();
  return concerto::run_program(std::vector<std::string>(words + 1, words + count), std::cout, std::cerr);
}
