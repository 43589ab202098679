// Makes a job's directory from the parts that its workers have written.
#pragma once

#include <filesystem>

#include "concerto/base/at_rest_key.hpp"

#include "data/prepared/parts/part_table.hpp"
#include "data/prepared/prepared_header.hpp"
#include "data/team/team.hpp"

namespace concerto::prepared {

/// The sections of the users' ids have this name in a part, followed by their numbers.
inline constexpr const char* kUserIdSection = "users.ids.";

/// All members call this together, each with the header of its own part. A part has consecutive whole chunks of the
/// rows of each matrix, numbered from 0. The part of a home also has the files that are not divided by rows. Each home
/// gets the copies that it keeps, and writes `directory`.
void join_parts(const std::filesystem::path& directory, const Header& own, const PartHomes& homes, const SharedKey& key,
                const data::Team& team);

}  // namespace concerto::prepared
