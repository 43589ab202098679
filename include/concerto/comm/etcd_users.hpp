// The roles of a job (roles.hpp) as users and roles of etcd. etcd knows ranges of keys, not who a rank is: all ranks
// share one user, and so do all readers.
#pragma once

#include <string>
#include <vector>

#include "concerto/comm/identity.hpp"
#include "concerto/comm/stores.hpp"

namespace concerto {

struct EtcdUser {
  Role role = Role::kReader;
  std::string name;                   ///< "JOB-ROLE", of the user and of its role
  std::vector<std::string> readable;  ///< prefixes of etcd's keys
  std::vector<std::string> writable;  ///< and readable
};

/// One for each role. Pure.
[[nodiscard]] std::vector<EtcdUser> etcd_users_of(const std::string& job);

/// Makes role and user, or gives one that exists the password, which is hexadecimal digits. `admin` is of etcd's root.
/// The errors of make_etcd_store; Error{kBadInput} where etcd refuses, kIo where it does not answer.
void add_etcd_user(const EtcdConfig& admin, const EtcdUser& user, const std::string& password);

}  // namespace concerto
