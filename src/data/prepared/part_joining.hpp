// Assembles the prepared directory of a distributed job from the parts that its workers have written.
#pragma once

#include <filesystem>

#include "concerto/base/at_rest_key.hpp"

#include "base/team.hpp"
#include "data/prepared/part_files.hpp"
#include "data/prepared/prepared_header.hpp"

namespace concerto::prepared {

/// Joins the parts into `directory`. All workers must call this together, each with the header of its own part. A part
/// holds consecutive whole chunks of the rows of each matrix, renumbered from 0. It has a file for each section of an
/// id map, such as "users.ids.0".
///
/// Workers that share a file system share one directory, called their home. In each home, one worker's part also holds
/// the files that are not divided by rows. That worker receives the copies of other parts that its home keeps, and
/// writes `directory`.
void join_parts(const std::filesystem::path& directory, const Header& own, const PartHomes& homes, const SharedKey& key,
                const data::Team& team);

}  // namespace concerto::prepared
