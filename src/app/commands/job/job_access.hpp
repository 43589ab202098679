// The actions `concerto job grant|access|revoke|init`, which manage who may access a job and in which role. In each
// function, `name` is the job's name. It may be empty if a control file or access file identifies the job.
#pragma once

#include <string>

#include "app/commands/job/job.hpp"

namespace concerto {

void grant_role(const JobArguments& arguments, const std::string& name, Console& console);
void list_access(const JobArguments& arguments, const std::string& name, Console& console);
void revoke_access(const JobArguments& arguments, const std::string& name, Console& console);
void init_etcd(const JobArguments& arguments, const std::string& name, Console& console);

}  // namespace concerto
