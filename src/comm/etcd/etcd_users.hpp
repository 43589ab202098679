// Maps the roles of a job (roles.hpp) to etcd users and roles. etcd grants access by key range and cannot tell workers
// apart, so all workers share one user, and so do all readers.
#pragma once

#include <string>
#include <vector>

#include "comm/identity.hpp"
#include "comm/stores.hpp"

namespace concerto {

struct EtcdUser {
  Role role = Role::kReader;
  std::string name;                   ///< "JOB-ROLE", the name of both the etcd user and its etcd role.
  std::vector<std::string> readable;  ///< The prefixes of the etcd keys that the user may read.
  std::vector<std::string> writable;  ///< The prefixes of the etcd keys that the user may read and write.
};

/// Returns one user for each role of the job. Does not contact etcd.
[[nodiscard]] std::vector<EtcdUser> etcd_users_of(const std::string& job);

/// Creates the user and its role in etcd. If the user exists, changes its password. `password` must be hexadecimal, and
/// `admin` must hold the credentials of etcd's root user. Throws the errors of `make_etcd_store`, Error{kBadInput} if
/// etcd rejects a request, and Error{kIo} if it does not answer.
void add_etcd_user(const EtcdConfig& admin, const EtcdUser& user, const std::string& password);

}  // namespace concerto
