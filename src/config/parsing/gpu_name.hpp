// The values of compute.backend that name a GPU.
#pragma once

#include <charconv>
#include <optional>
#include <string_view>

namespace concerto {

/// Returns 0 for "cuda", N for "cuda:N", and nothing for any other text.
[[nodiscard]] inline std::optional<int> parse_gpu_index(std::string_view backend) {
  constexpr std::string_view kPrefix = "cuda:";
  if (backend == "cuda") return 0;
  if (!backend.starts_with(kPrefix)) return std::nullopt;
  int number = -1;
  const char* const end = backend.data() + backend.size();
  const bool is_whole = std::from_chars(backend.data() + kPrefix.size(), end, number).ptr == end;
  return is_whole && number >= 0 ? std::optional(number) : std::nullopt;
}

}  // namespace concerto
