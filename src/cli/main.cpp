// The program `concerto`. Everything it does is in cli.cpp and the commands.
#include <cstdlib>
#include <iostream>
#include <string>
#include <vector>

#include "cli/cli.hpp"
#include "io/storage/pipes.hpp"
#include "io/storage/readership.hpp"

int main(int count, char** words) {
  concerto::storage::derive_outputs_from_sources();
  // Each worker of a job would get only a part of a pipe. NOLINTNEXTLINE(concurrency-mt-unsafe)
  if (std::getenv("CONCERTO_RANK") == nullptr) concerto::storage::accept_pipes();
  return concerto::run_program(std::vector<std::string>(words + 1, words + count), std::cout, std::cerr);
}
