// Evaluates the lists that `recommend` makes with filters, caps, an offset or recent interactions.
#pragma once

#include "pipeline/evaluation.hpp"
#include "recommend/request/list_resolver.hpp"

namespace concerto {

/// Makes a task measure the answers to `query`, unless neither that, the inputs nor the source's catalog change a list.
/// The task still decides the length of the lists and the seen items that they leave out.
///
/// The test set stays whole, so an item that the rules leave out is a miss. The popularity baselines follow the same
/// rules, and the cold parts are not evaluated. Throws Error{kBadInput} for a rating metric and for the item-to-item
/// baseline. All references, and what `inputs` points to, must outlive the task.
void measure_as_listed(EvaluationTask& task, ModelFactors& source, ListQuery query, const ListInputs& inputs,
                       double overlap, ThreadPool& pool, const Log& log);

}  // namespace concerto
