from tools.test_times import render


def test_the_phases_of_a_file_add_up_and_the_slowest_file_is_first():
    rows = [("0.5", "call", "a.py::x"), ("2", "setup", "b.py::y[1]"), ("0.3", "call", "b.py::y[1]")]
    phases = [dict(zip(("seconds", "phase", "test"), row, strict=True)) for row in rows]
    assert render(phases) == "seconds,tests,file\n2.3,1,b.py\n0.5,1,a.py\n"
