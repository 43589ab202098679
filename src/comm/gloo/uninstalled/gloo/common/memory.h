// Gloo's tcp/pair.h includes a header of this name, which Gloo does not install. These declarations let it compile.
// Concerto uses neither type, and the members of a pair that it does use come before any member of these types.
#pragma once

#include <memory>

namespace gloo {

template <class T>
class NonOwningPtr;

template <class T>
class WeakNonOwningPtr : std::weak_ptr<T> {};

}  // namespace gloo
