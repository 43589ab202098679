// `concerto job grant|access|revoke|init`: who may reach a job, in which role. `name` is the job's, or empty where a
// file says it.
#pragma once

#include <string>

#include "app/commands/job/job.hpp"

namespace concerto {

void grant_role(const JobArguments& arguments, const std::string& name, Console& console);
void list_access(const JobArguments& arguments, const std::string& name, Console& console);
void revoke_access(const JobArguments& arguments, const std::string& name, Console& console);
void init_etcd(const JobArguments& arguments, const std::string& name, Console& console);

}  // namespace concerto
