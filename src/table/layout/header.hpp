// The names by which a header gives the roles of its columns.
#pragma once

#include "table/layout/column_names.hpp"
