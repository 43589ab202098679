// The Concerto library: trains matrix factorization models on user-item interactions and recommends items.
//
//   concerto::Config config = concerto::default_config("implicit");
//   config.model.rank = 128;
//   const concerto::Ratings plays = concerto::Ratings::read("plays.csv");
//   const concerto::Recommender model = concerto::train(plays, config);
//   for (const auto& [item, score] : model.recommend("ann", 10, &plays)) std::cout << item << '\n';
//   model.save("plays.model");
//
// User and item ids are strings, written as in the input file. An invalid argument or file throws concerto::Error,
// which names it. In comments, Error{kBadInput} means an Error whose code() is ErrorCode::kBadInput. The library and
// the `concerto` command use the same model format.
#pragma once

#include "concerto/base/error.hpp"
#include "concerto/library/ratings.hpp"
#include "concerto/library/recommender.hpp"
#include "concerto/library/training.hpp"
