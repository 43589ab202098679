// Gloo's tcp/pair.h includes a header of this name, which Gloo does not install. These declarations let it compile.
// Concerto uses neither type, but it derives from the pair, so a weak pointer must have the same layout as Gloo's.
#pragma once

#include <memory>

namespace gloo {

template <class T>
class NonOwningPtr;

template <class T>
class WeakNonOwningPtr : std::weak_ptr<T> {};

}  // namespace gloo
