// A registry of file mappings. The functions in pages.hpp use it to distinguish mapped files from other memory, whose
// pages must not be dropped.
#pragma once

#include <cstddef>
#include <span>

namespace concerto {

void add_file_mapping(std::span<const std::byte> mapping);
/// Ignores an address that was not added.
void remove_file_mapping(const std::byte* begin) noexcept;

}  // namespace concerto
