"""Convert Doxygen's XML to one section 3 manual page per header, function and type.

usage: format_api.py XML_DIRECTORY OUTPUT_DIRECTORY VERSION

Doxygen's own man output has one page per header. doxygen2man has one per function, but it truncates
the descriptions of parameters, fields and return values.
"""

import re
import sys
from pathlib import Path
from xml.etree import ElementTree

SYNOPSIS_WIDTH = 70


def text(element, path="."):
    """Return the text of the element at `path` without markup, or "" if there is none."""
    found = element.find(path)
    return "" if found is None else " ".join("".join(found.itertext()).split())


def escape_characters(string):
    return string.replace("\\", r"\e").replace("-", r"\-")


def escape(string):
    """Return `string` as a part of one roff text line."""
    string = escape_characters(re.sub(r"\s+", " ", string or ""))
    return r"\&" + string if string.lstrip().startswith((".", "'")) else string


def bold(string):
    return rf"\fB{escape(string)}\fR"


def list_item(term, body):
    return f"\n.TP\n{term}\n{body}\n"


def format_content(element):
    return escape(element.text) + "".join(format_markup(child) + escape(child.tail) for child in element)


def format_markup(element):
    """Convert one element of a comment to roff. Unknown markup keeps its text."""
    kind = element.get("kind")
    if element.tag in ("parameterlist", "programlisting") or kind == "return":
        return ""  # These have their own sections.
    if element.tag in ("ref", "computeroutput"):
        # Doxygen links to a field as type::field. A long URI may break before an optional part.
        return bold(text(element).replace("::", ".")).replace("[/", r"\:[/").replace("[:p", r"\:[:p")
    if element.tag == "ulink":
        return format_content(element).replace("/", r"/\:")  # Allow line breaks in a long URL.
    if element.tag == "title":
        return f"\n.SS {text(element)}\n"
    if element.tag == "listitem":
        return f"\n.IP \\(bu 2\n{format_content(element)}\n"
    return format_content(element)


def format_comment(element, separator="\n.PP\n"):
    paragraphs = element.findall("briefdescription/para") + element.findall("detaileddescription/para")
    return separator.join(filter(str.strip, map(format_content, paragraphs)))


def format_parameters(member, kind):
    """Format the @param or @retval list of a function."""
    return "".join(
        list_item(bold(text(item, ".//parametername")), format_content(item.find("parameterdescription")))
        for item in member.iterfind(f".//parameterlist[@kind='{kind}']/parameteritem"))


def format_results(member):
    parts = [format_parameters(member, "retval")]
    parts += map(format_content, member.iterfind(".//simplesect[@kind='return']"))
    return "\n.PP\n".join(filter(None, parts))


def format_examples(member):
    """Format the @code blocks of a comment."""
    for space in member.iter("sp"):
        space.text = " "
    blocks = []
    for listing in member.iter("programlisting"):
        lines = (r"\&" + escape_characters("".join(line.itertext())) for line in listing)
        blocks.append("\n".join([".nf", *lines, ".fi"]))
    return "\n.PP\n".join(blocks)


def format_members(members):
    """Format a list of struct fields, enum values or macros."""
    result = ""
    for member in members:
        term = f"{text(member, 'type')} {bold(text(member, 'name'))}{text(member, 'argsstring')}"
        parameters = [name.text for name in member.iterfind("param/defname")]
        value = text(member, "initializer")
        if parameters:
            term += f"({', '.join(parameters)})"
        elif "REDLOCK_" not in value:  # The expansion of a composite macro is an implementation detail.
            term += " " + escape(value)
        result += list_item(term.replace("* ", "*"), format_comment(member, ""))
    return result


def format_declaration(member):
    declaration = text(member, "definition")
    if member.get("kind") == "function":
        declaration += text(member, "argsstring")
    declaration = declaration.replace("* ", "*") + ";"
    if len(declaration) <= SYNOPSIS_WIDTH:
        return declaration
    return re.sub(r"(\(|,) ?", r"\1\n\\&    ", declaration)


def summarize(member):
    """Return the first sentence of a comment in the style of a NAME section."""
    sentence = text(member, "briefdescription").rstrip(".")
    return escape(sentence[:1].lower() + sentence[1:])


class Manual:
    def __init__(self, xml_directory, output_directory, version):
        self.output = Path(output_directory)
        self.version = version
        self.headers = {}
        self.fields = {}  # The fields of each struct and the values of each enum, by type name.
        self.members = {}  # The functions and types, by name.
        structs = {}
        for path in sorted(Path(xml_directory).glob("*redlock*.xml")):
            compound = ElementTree.parse(path).find("compounddef")
            name = text(compound, "compoundname")
            if compound.get("kind") == "struct":
                self.fields[name] = compound.findall(".//memberdef")
                structs[name] = compound
                continue
            self.headers[Path(name).stem] = compound
            for member in compound.iter("memberdef"):
                if member.get("kind") == "enum":
                    self.fields[text(member, "name")] = member.findall("enumvalue")
                elif member.get("kind") in ("function", "typedef"):
                    self.members[text(member, "name")] = member
        # A typedef that precedes the definition of its struct has no comment of its own.
        for name, struct in structs.items():
            if not text(self.members[name], "briefdescription"):
                self.members[name].find("briefdescription").extend(struct.find("briefdescription"))
                self.members[name].find("detaileddescription").extend(struct.find("detaileddescription"))

    def write_page(self, name, element, header, declaration, sections, related):
        synopsis = f".nf\n{bold(f'#include <{header}.h>')}\n"
        if declaration:
            synopsis += f".PP\n{declaration}\n"
        sections = {
            "NAME": rf"{name} \- {summarize(element)}",
            "SYNOPSIS": f"{synopsis}.fi\n.PP\nLink with {bold('-lredlock')}.",
            "DESCRIPTION": format_comment(element),
            **sections,
            "SEE ALSO": ", ".join(f"{bold(page)}(3)" for page in sorted(set(related) - {name})),
        }
        page = f'.TH {name.upper()} 3 "" "libredlock {self.version}" "libredlock manual"\n.nh\n.ad l\n'
        page += "".join(f".SH {title}\n{body}\n" for title, body in sections.items() if body)
        lines = filter(None, map(str.strip, page.splitlines()))
        (self.output / f"{name}.3").write_text("\n".join(lines) + "\n", encoding="utf-8")

    def write_member(self, member, header):
        name = text(member, "name")
        fields = self.fields.get(name, [])
        results = format_results(member)
        if text(member, "type") == "int" and "REDLOCK_OK" in results:
            results += f"\n.PP\n{bold('redlock')}(3) lists the errors that are common to all functions."
        sections = {
            "PARAMETERS": format_parameters(member, "param"),
            "RETURN VALUE": results,
            "VALUES" if text(member, "type").startswith("enum") else "FIELDS": format_members(fields),
        }
        for options in re.findall(r"redlock_\w*options\b", text(member, "argsstring")):
            sections["OPTIONS"] = format_comment(self.members[options], "") + format_members(self.fields[options])
        sections["EXAMPLES"] = format_examples(member)

        mentioned = re.findall(r"redlock_\w+", " ".join(map(text, [member, *fields])))
        related = ["redlock", header, *(word for word in mentioned if word in self.members)]
        self.write_page(name, member, header, format_declaration(member), sections, related)

    def write_header(self, header, compound):
        sections = {"FUNCTIONS": "", "TYPES": ""}
        for title, kind in ("FUNCTIONS", "function"), ("TYPES", "typedef"):
            for member in compound.iterfind(f".//memberdef[@kind='{kind}']"):
                self.write_member(member, header)
                sections[title] += list_item(bold(text(member, "name")) + "(3)", summarize(member))

        constants = compound.findall(".//memberdef[@kind='define'][initializer]")
        sections["CONSTANTS"] = format_members(constants)
        for enum in compound.iterfind(".//memberdef[@kind='enum']"):
            if text(enum, "name") not in self.members:
                sections["CONSTANTS"] += f"\n.PP\n{format_comment(enum)}{format_members(enum.iter('enumvalue'))}"
        self.write_page(header, compound, header, "", sections, self.headers)

    def write(self):
        self.output.mkdir(exist_ok=True)
        for header, compound in self.headers.items():
            self.write_header(header, compound)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    Manual(*sys.argv[1:]).write()
