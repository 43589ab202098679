// Recognizes input files that are not text tables by their first bytes, and rejects them. Most of the error messages
// suggest a command that converts the file.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace concerto::data {

/// Throws Error{kBadInput} if `head`, the first decompressed bytes of `file`, indicates a binary format such as
/// Parquet, an archive, a spreadsheet, an array or a database. `is_part` says that the file is one part of a table in a
/// folder.
void reject_binary_format(std::string_view head, const std::filesystem::path& file, bool is_part = false);

/// Throws Error{kBadInput} if `head` begins a zip archive whose first member is not a NumPy array. Does not throw if
/// `head` ends before the name of that member is complete.
void reject_non_numpy_archive(std::string_view head, const std::filesystem::path& file);

/// Throws Error{kBadInput} if `sample`, the beginning of a text, is in an unsupported format such as HTML, XML, ARFF or
/// `index:value` lines, or if it contains a zero byte.
void reject_unsupported_text(std::string_view sample, const std::string& file);

/// Throws Error{kBadInput} with the description `what` and a shell command, in which FILE is replaced by the path. A
/// `command` that starts with "import" is wrapped in a call of Python.
[[noreturn]] void reject_with_command(const std::filesystem::path& file, const std::string& what,
                                      std::string_view command);

}  // namespace concerto::data
