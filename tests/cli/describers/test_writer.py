from minik8s.cli.describers.writer import PrefixWriter, align


def test_cells_of_adjacent_lines_are_aligned() -> None:
    assert align(["Name:\tweb", "Namespace:\tdefault"]) == ["Name:       web", "Namespace:  default"]


def test_a_line_without_a_tab_ends_the_columns_above_it() -> None:
    lines = align(["a:\t1", "title", "longer:\t2"])
    assert lines == ["a:  1", "title", "longer:  2"]


def test_empty_last_cell_keeps_trailing_spaces_as_in_kubectl() -> None:
    assert align(["Name:\tx", "IP:\t"])[1] == "IP:    "


def test_multiple_labels_are_printed_one_per_line() -> None:
    prose = PrefixWriter()
    prose.mapping(0, "Labels:", {"b": "2", "a": "1"})
    prose.line(0, "Status:", "Running")
    assert prose.text() == "Labels:  a=1\n         b=2\nStatus:  Running\n"


def test_empty_labels_print_as_none() -> None:
    prose = PrefixWriter()
    prose.mapping(0, "Labels:", None)
    assert prose.text() == "Labels:  <none>\n"
