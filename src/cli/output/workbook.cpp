// Writes the XML parts of a minimal workbook, and the zip archive that holds them.
#include "cli/output/workbook.hpp"

#include <array>
#include <bit>
#include <cmath>
#include <iterator>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/bytes/zip_archive.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kMaxSheetRows = 1U << 20U;
constexpr std::size_t kMaxCellCharacters = 32'767;
constexpr std::size_t kMaxSheetBytes = std::size_t{1} << 30U;  // Without ZIP64, a zip archive has 32-bit sizes.

// {0} stands for the common beginning of the schema addresses. Cell format 1 is "Text", so an id also stays text when
// its cell is edited.
constexpr const char* kSchemas = "http://schemas.openxmlformats.org";
constexpr auto kFixedParts = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"[Content_Types].xml",
     R"(<Types xmlns="{0}/package/2006/content-types">)"
     R"(<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>)"
     R"(<Default Extension="xml" ContentType="application/xml"/><Override PartName="/xl/workbook.xml" )"
     R"(ContentType="application/vnd.openxmlformats-officedocument.spreadsheetml.sheet.main+xml"/>)"
     R"(<Override PartName="/xl/worksheets/sheet1.xml" )"
     R"(ContentType="application/vnd.openxmlformats-officedocument.spreadsheetml.worksheet+xml"/>)"
     R"(<Override PartName="/xl/styles.xml" )"
     R"(ContentType="application/vnd.openxmlformats-officedocument.spreadsheetml.styles+xml"/></Types>)"},
    {"_rels/.rels",
     R"(<Relationships xmlns="{0}/package/2006/relationships"><Relationship Id="rId1" )"
     R"(Type="{0}/officeDocument/2006/relationships/officeDocument" Target="xl/workbook.xml"/></Relationships>)"},
    {"xl/workbook.xml",
     R"(<workbook xmlns="{0}/spreadsheetml/2006/main" xmlns:r="{0}/officeDocument/2006/relationships">)"
     R"(<sheets><sheet name="Sheet1" sheetId="1" r:id="rId1"/></sheets></workbook>)"},
    {"xl/_rels/workbook.xml.rels",
     R"(<Relationships xmlns="{0}/package/2006/relationships">)"
     R"(<Relationship Id="rId1" Type="{0}/officeDocument/2006/relationships/worksheet" Target="worksheets/sheet1.xml"/>)"
     R"(<Relationship Id="rId2" Type="{0}/officeDocument/2006/relationships/styles" Target="styles.xml"/>)"
     "</Relationships>"},
    {"xl/styles.xml",
     R"(<styleSheet xmlns="{0}/spreadsheetml/2006/main">)"
     R"(<fonts count="1"><font><sz val="11"/><name val="Calibri"/></font></fonts><fills count="2">)"
     R"(<fill><patternFill patternType="none"/></fill><fill><patternFill patternType="gray125"/></fill></fills>)"
     R"(<borders count="1"><border><left/><right/><top/><bottom/><diagonal/></border></borders>)"
     R"(<cellStyleXfs count="1"><xf numFmtId="0" fontId="0" fillId="0" borderId="0"/></cellStyleXfs>)"
     R"(<cellXfs count="2"><xf numFmtId="0" fontId="0" fillId="0" borderId="0" xfId="0"/>)"
     R"(<xf numFmtId="49" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/></cellXfs>)"
     R"(<cellStyles count="1"><cellStyle name="Normal" xfId="0" builtinId="0"/></cellStyles></styleSheet>)"},
});

[[noreturn]] void throw_workbook_error(const std::string& problem) {
  throw Error(ErrorCode::kBadInput, problem, "--output-format excel");
}

/// Decodes the first character of `text` and returns it with its length in bytes.
std::pair<std::uint32_t, std::size_t> first_code_point(std::string_view text) {
  const auto lead = static_cast<unsigned char>(text.front());
  if (lead < 0x80U) return {lead, 1};
  constexpr std::array<std::uint32_t, 3> kLeast = {0x80, 0x800, 0x10000};
  const auto length = static_cast<std::size_t>(std::countl_one(lead));
  bool is_valid = length >= 2 && length <= 4 && length <= text.size();
  std::uint32_t code = lead & (0x7fU >> length);
  for (std::size_t at = 1; is_valid && at < length; ++at) {
    const auto byte = static_cast<unsigned char>(text[at]);
    is_valid = (byte & 0xc0U) == 0x80U;
    code = (code << 6U) | (byte & 0x3fU);
  }
  if (!is_valid || code < kLeast[length - 2] || code > 0x10ffffU || (code >= 0xd800U && code <= 0xdfffU)) {
    throw_workbook_error("an id is not valid UTF-8, which a workbook requires; use --output-format csv");
  }
  return {code, length};
}

/// Appends `text` as XML. Characters that XML cannot hold are escaped as _xHHHH_. If the text itself looks like such an
/// escape, its underscore is escaped too.
void append_cell_text(std::string& xml, std::string_view text) {
  std::size_t characters = 0;  // The length in UTF-16 code units, which is how Excel counts.
  while (!text.empty()) {
    const auto [code, length] = first_code_point(text);
    const bool looks_escaped =
        text.starts_with("_x") && text.find_first_not_of("0123456789abcdefABCDEF", 2) == 6 && text[6] == '_';
    if (code == '&' || code == '<' || code == '>' || code == '\r') {
      xml += fmt::format("&#{};", code);
    } else if (looks_escaped || (code < 0x20U && code != '\t' && code != '\n') || code == 0xfffeU || code == 0xffffU) {
      xml += fmt::format("_x{:04X}_", code);
    } else {
      xml += text.substr(0, length);
    }
    characters += code > 0xffffU ? 2 : 1;
    text.remove_prefix(length);
  }
  if (characters > kMaxCellCharacters) {
    throw_workbook_error(
        fmt::format("an id has {} characters, but a cell holds at most 32,767; use --output-format csv", characters));
  }
}

}  // namespace

void Workbook::add_row(std::span<const std::string_view> texts, std::optional<double> number) {
  if (++row_count_ > kMaxSheetRows || rows_.size() > kMaxSheetBytes) {
    throw_workbook_error(
        fmt::format("the output has more than {}, the limit of a sheet; request fewer lists, lower --top, or use "
                    "--output-format csv",
                    row_count_ > kMaxSheetRows ? "1,048,576 rows" : "1 GiB"));
  }
  const auto out = std::back_inserter(rows_);
  fmt::format_to(out, R"(<row r="{}">)", row_count_);
  char column = 'A';
  for (const std::string_view text : texts) {
    fmt::format_to(out, R"(<c r="{}{}" s="1" t="inlineStr"><is><t xml:space="preserve">)", column++, row_count_);
    append_cell_text(rows_, text);
    rows_ += "</t></is></c>";
  }
  if (number && std::isfinite(*number))
    fmt::format_to(out, R"(<c r="{}{}"><v>{:.6g}</v></c>)", column, row_count_, *number);
  rows_ += "</row>";
}

std::string Workbook::bytes() && {
  const std::string declaration = R"(<?xml version="1.0" encoding="UTF-8" standalone="yes"?>)";
  std::vector<std::pair<std::string, std::string>> parts;
  parts.reserve(kFixedParts.size() + 1);
  for (const auto& [name, xml] : kFixedParts)
    parts.emplace_back(name, declaration + fmt::format(fmt::runtime(xml), kSchemas));
  rows_.insert(0, fmt::format(R"({}<worksheet xmlns="{}/spreadsheetml/2006/main"><sheetData>)", declaration, kSchemas));
  rows_ += "</sheetData></worksheet>";
  parts.emplace_back("xl/worksheets/sheet1.xml", std::move(rows_));
  return data::make_zip_archive(parts);
}

}  // namespace concerto
