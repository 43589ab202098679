// Evaluates the lists that `recommend` makes with filters, caps, an offset or recent interactions.
#pragma once

#include "recommend/request/list_resolver.hpp"
#include "run/evaluation/evaluation.hpp"

namespace concerto {

/// Makes `task` evaluate the lists that `query` produces. Does nothing if the query, `inputs`, `overlap` and the
/// catalog of `source` would leave the plain top-N lists unchanged. The task still determines the length of the lists
/// and the seen items that they exclude.
///
/// The test set is not filtered, so an item that the rules exclude counts as a miss. The popularity baselines follow
/// the same rules, and the cold parts are not evaluated. Throws Error{kBadInput} for a rating metric and for the
/// item-to-item baseline. All references, and what `inputs` points to, must outlive the task.
void apply_list_options(EvaluationTask& task, ModelFactors& source, ListQuery query, const ListInputs& inputs,
                        double overlap, ThreadPool& pool, const Log& log);

}  // namespace concerto
