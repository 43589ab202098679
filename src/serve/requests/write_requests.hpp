// From what a client has sent to a write. Whatever is wrong is a Refusal, and nothing is written then.
#pragma once

#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

struct WriteRequest {
  EventWrite write;
  bool is_strong = true;
  bool is_of_known_user = false;  ///< whether the model has the user of an erasure
};

/// Returns the spelling under which an id is stored, which is the model's if it knows the id.
[[nodiscard]] std::string stored_id(const IdMap& ids, std::string_view id);

/// Rejects events that an update of the catalog's model could not use. `now` is in microseconds since 1970.
[[nodiscard]] WriteRequest parse_interactions(std::string_view parameters, std::string_view body,
                                              std::size_t most_events, const Catalog& catalog, std::int64_t now);
/// `user` is the last part of the path.
[[nodiscard]] WriteRequest parse_erasure(std::string_view user, std::string_view parameters, const Catalog& catalog);
/// The caller sets the place of the view's model in the store.
[[nodiscard]] WriteRequest parse_merge(std::string_view parameters, std::string_view body,
                                       const std::shared_ptr<const View>& view);

}  // namespace concerto::serve
