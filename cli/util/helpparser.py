"""Gives the commands that parse with argparse the help layout of all others, which is kubectl's."""

import argparse


class HelpParser(argparse.ArgumentParser):
    def format_help(self) -> str:
        actions = [action for action in self._actions if action.help != argparse.SUPPRESS]
        positionals = [action for action in actions if not action.option_strings]
        flags = [action for action in actions if action.option_strings and action.dest != "help"]
        formatter = self.formatter_class(prog=self.prog)
        formatter.add_usage(self.usage, positionals, [], prefix="")
        usage = " ".join(formatter.format_help().split())
        sections = {
            "Arguments": "\n\n".join(_describe(action) for action in positionals if action.help),
            "Options": "\n\n".join(map(_describe, flags)),
            "Usage": f"  {usage}" if self.usage else f"  {usage} [options]",
        }
        paragraphs = [self.description, self.epilog, *(f"{title}:\n{text}" for title, text in sections.items() if text)]
        return "\n\n".join(filter(None, paragraphs)) + "\n"


def _describe(action: argparse.Action) -> str:
    value = action.metavar or "|".join(map(str, action.choices or ())) or action.dest.upper()
    names = ", ".join(action.option_strings)
    if not names:
        heading = value
    elif action.nargs == 0:
        heading = names
    elif action.nargs == argparse.OPTIONAL:
        heading = f"{names}[={value}]"
    else:
        heading = f"{names}={value}"
    return f"    {heading}:\n\t{(action.help or '') % vars(action)}"
