// An object store in memory, which answers all s3:// addresses while it exists.
#pragma once

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "io/storage/requests.hpp"

namespace concerto::storage {

/// It takes one request at a time.
class MemoryStore final : public ObjectStore {
 public:
  MemoryStore() { substitute_object_store(this); }
  ~MemoryStore() override { substitute_object_store(nullptr); }
  MemoryStore(const MemoryStore&) = delete;
  MemoryStore& operator=(const MemoryStore&) = delete;

  [[nodiscard]] StoreLimits limits() const override { return own_limits; }

  Entry get(const std::string& address, std::uint64_t offset, std::span<std::byte> bytes) override {
    before_request(address);
    if (!objects.contains(address) || offset > objects[address].size()) return {};
    objects[address].copy(reinterpret_cast<char*>(bytes.data()), bytes.size(), offset);
    return {"", Kind::kFile, objects[address].size(), written_ns_[address], tag_of(address)};
  }

  ListingPage list(const std::string& prefix, bool is_recursive, const std::string& page) override {
    before_request(prefix);
    ListingPage listed;
    for (auto at = objects.lower_bound(std::max(prefix, page)); at != objects.end() && at->first.starts_with(prefix);
         ++at) {
      std::string name = at->first.substr(prefix.size());
      if (!is_recursive && name.contains('/')) name.resize(name.find('/') + 1);
      if (!listed.entries.empty() && listed.entries.back().name == name) continue;
      if (listed.entries.size() == page_size) return {listed.entries, at->first};
      listed.entries.push_back({name, Kind::kFile, at->second.size(), written_ns_[at->first], tag_of(at->first)});
    }
    return listed;
  }

  bool put(const std::string& address, std::string_view content,
           const std::optional<std::string>& expected_tag) override {
    before_request(address);
    if (expected_tag && refuses_condition(*expected_tag)) return false;
    if (expected_tag && checks_conditions(address, *expected_tag) && *expected_tag != tag_of(address)) return false;
    objects[address] = content;
    written_ns_[address] = std::chrono::nanoseconds(time).count();
    after_put();
    return true;
  }

  void remove(const std::string& address) override {
    before_request(address);
    objects.erase(address);
  }

  std::string begin_upload(const std::string& address) override {
    before_request(address);
    uploads[address];
    return address;
  }
  std::string put_part(const std::string& address, const std::string& upload, std::size_t number,
                       std::string_view content) override {
    before_request(address);
    if (number > own_limits.max_parts) throw Error(ErrorCode::kIo, "too many parts");
    uploads.at(upload)[std::to_string(number)] = content;
    return std::to_string(number);
  }
  void finish_upload(const std::string& address, const std::string& upload,
                     std::span<const std::string> tags) override {
    before_request(address);
    objects[address].clear();
    part_sizes.clear();
    for (const std::string& tag : tags) {
      objects[address] += uploads.at(upload).at(tag);
      part_sizes.push_back(uploads.at(upload).at(tag).size());
    }
    uploads.erase(upload);
  }
  void abort_upload(const std::string& /*address*/, const std::string& upload) override { uploads.erase(upload); }

  std::map<std::string, std::string> objects;
  std::map<std::string, std::map<std::string, std::string>> uploads;
  std::function<void(const std::string&)> before_request = [](const std::string&) {};
  std::function<void()> after_put = [] {};  ///< It may throw, as if the answer were lost.
  StoreLimits own_limits{.requests_at_once = 1};
  std::size_t page_size = 1000;
  std::function<bool(const std::string& address, const std::string& expected_tag)> checks_conditions =
      [](const std::string&, const std::string&) { return true; };
  /// It applies even to a condition that matches, and may throw.
  std::function<bool(const std::string& expected_tag)> refuses_condition = [](const std::string&) { return false; };
  std::vector<std::size_t> part_sizes;  ///< of the last upload in parts
  std::chrono::seconds time{0};

 private:
  [[nodiscard]] std::string tag_of(const std::string& address) const {
    return objects.contains(address) ? std::to_string(std::hash<std::string>()(objects.at(address))) : "";
  }

  std::map<std::string, std::int64_t> written_ns_;
};

}  // namespace concerto::storage
