#!/usr/bin/env python3
"""Tests the marks on packets, the windows and the menus in a real Wireshark, on a virtual display.

Usage: .ci/window.py PLUGIN [unittest's arguments]. It needs wireshark, Xvfb, xdotool and xclip.
With KRAFT_SCREENS=FOLDER, each test leaves a screenshot there; that needs imagemagick.
"""

import csv
import functools
import os
import re
import shutil
import struct
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PLUGIN = Path(sys.argv.pop(1) if len(sys.argv) > 1 else sys.exit(__doc__))
NOBODY = 65534
# As root, Wireshark ignores personal plugins.
AS_USER = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"] if os.geteuid() == 0 else []
TITLE = "Diagnosis"
WHILE_LOADING = "Wireshark Network Analyzer"  # the title of the main window
BUTTONS = ["Previous problem", "Next problem", "Show packets", "Refresh", "Mask", "Copy", "Save HTML"]
TWO_BROKERS = "Two brokers have node.id 1: 127.0.0.1:19092 and 127.0.0.1:19094."
CAPTURES = {
    "duplicate": "faults/problem-duplicate-id.pcap",
    "address": "faults/clients-wrong-address.pcap",
    "old": "faults/problem-old-broker.pcap",
    "stuck": "faults/report-poison-pill.pcap",
    "formats": "healthy/payload-formats.pcap",
    "losses": "faults/retries-used-up.pcap.zst",
}
RECORDS = "Records of "  # the start of the title of the second window
GROUP_SELECTOR = ("380", "105")
# Five rejected registrations with their requests, and a heartbeat of the broker that has the id.
DUPLICATE_EVIDENCE = [92, 93, 95, 96, 122, 123, 152, 153, 182, 183, 212, 213]
# Frames of the capture "stuck".
JOIN_REQUEST = 36
FETCH_REQUEST = 56
FETCH_RESPONSE = 62
# With this many requests and responses, `long_capture` takes several seconds to load.
EXCHANGES = 700_000


@functools.cache
def long_capture(exchanges=EXCHANGES, after=0):
    """The capture "duplicate". After its frame `after`, a client sends many ApiVersions requests to an unrelated broker."""
    recorded = (ROOT / "captures" / CAPTURES["duplicate"]).read_bytes()
    place = 24
    for _ in range(after):
        place += 16 + struct.unpack_from("<I", recorded, place + 8)[0]
    time_stamp = recorded[place:][:8]
    client, broker = (bytes([192, 0, 2, 1]), 50_000), (bytes([192, 0, 2, 2]), 9092)
    sent = {client: 1, broker: 1}

    def frame(source, destination, message):
        payload = struct.pack(">i", len(message)) + message
        ethernet = bytes(12) + b"\x08\x00"
        ip = struct.pack(">BxH4xBB2x4s4s", 0x45, 40 + len(payload), 64, 6, source[0], destination[0])
        tcp = struct.pack(">HHIIBBH4x", source[1], destination[1], sent[source], sent[destination], 0x50, 0x18, 65_000)
        sent[source] += len(payload)
        packet = ethernet + ip + tcp + payload
        return time_stamp + struct.pack("<II", len(packet), len(packet)) + packet

    frames = []
    for correlation_id in range(exchanges):
        frames.append(frame(client, broker, struct.pack(">hhih", 18, 0, correlation_id, 4) + b"busy"))
        frames.append(frame(broker, client, struct.pack(">ihi", correlation_id, 0, 0)))
    return recorded[:place] + b"".join(frames) + recorded[place:]


class Window(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        minor = re.search(r"\d+\.\d+", subprocess.check_output(["tshark", "--version"], text=True, stderr=subprocess.DEVNULL))[0]
        self.version = tuple(map(int, minor.split(".")))
        plugins = self.home / f".local/lib/wireshark/plugins/{minor}/epan"
        plugins.mkdir(parents=True)
        shutil.copy(PLUGIN, plugins / "kraft.so")
        shutil.copytree(ROOT / "packaging/profile", self.home / ".config/wireshark/profiles")
        geometry = {"x": 0, "y": 0, "width": 1440, "height": 800}
        (self.home / ".config/wireshark/recent_common").write_text("".join(f"gui.geometry_main_{k}: {v}\n" for k, v in geometry.items()))
        for name, capture in CAPTURES.items():
            shutil.copy(ROOT / "captures" / capture, self.home / f"{name}.pcap")
        os.mkfifo(self.home / "live")
        if AS_USER:
            subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", self.home], check=True)
        # By default, the server resets whenever xdotool leaves as its last client. Qt aborts if it connects just then.
        server = self.start(["Xvfb", "-noreset", "-displayfd", "1", "-screen", "0", "1440x800x24"], stdout=subprocess.PIPE, text=True)
        self.env = {"PATH": os.environ["PATH"], "DISPLAY": f":{server.stdout.readline().strip()}", "QT_QPA_PLATFORM": "xcb"}
        self.env |= {"HOME": str(self.home), "XDG_RUNTIME_DIR": str(self.home), "LANG": "C.UTF-8"}
        self.env["WIRESHARK_PLUGIN_DIR"] = str(self.home / "none")  # hides a copy that is installed for all users

    def tearDown(self):
        if folder := os.environ.get("KRAFT_SCREENS"):
            self.tool("import", "-window", "root", f"{folder}/{self._testMethodName}.png")
        self.assertIsNone(self.wireshark.poll() or None, "Wireshark has crashed")

    def start(self, command, **options):
        process = self.enterContext(subprocess.Popen(command, stderr=subprocess.DEVNULL, **options))
        self.addCleanup(process.terminate)
        return process

    def tool(self, *command):
        return subprocess.run(command, env=self.env, capture_output=True, text=True, timeout=60).stdout

    def until(self, what, attempt):
        """The first result of an attempt that is not empty."""
        deadline = time.monotonic() + 60
        while not (result := attempt()):
            self.assertIsNone(self.wireshark.poll(), f"Wireshark has ended before {what}")
            self.assertLess(time.monotonic(), deadline, f"waited in vain for {what}")
            time.sleep(0.5)
        return result

    def find(self, title):
        return self.tool("xdotool", "search", "--onlyvisible", "--name", title).split()[-1:]

    def press(self, title, *keys):
        [window] = self.until(f"the window {title}", lambda: self.find(title))
        self.tool("xdotool", "windowraise", window, "windowfocus", window, "sleep", "0.3", "key", "--delay", "200", *keys, "sleep", "0.3")

    def launch(self, *arguments):
        self.wireshark = self.start([*AS_USER, "wireshark", "-C", "KRaft", *arguments], env=self.env, cwd=self.home, stdout=subprocess.DEVNULL)

    def open(self, title, *arguments):
        self.launch(*arguments)
        self.open_diagnosis(title)

    def clipboard(self):
        return self.tool("xclip", "-out", "-selection", "clipboard")

    def rows(self, title):
        """The rows of the packet list, each as its cells. There must be at least two."""
        self.press(title, "shift")
        self.tool("xdotool", "mousemove", "100", "152", "click", "1")  # the first row
        self.press(title, "ctrl+a", "ctrl+c")
        return [line.split("\t") for line in self.clipboard().splitlines() if line[:1].isdigit()]

    def marked(self, title):
        return [int(row[0]) for row in self.rows(title) if row[-1].startswith(("[Problem 1] ", "[Problem 1: "))]

    def display_filter(self, title):
        self.press(title, "ctrl+slash", "ctrl+a", "ctrl+c")
        return self.clipboard()

    def apply_button(self, title, label):
        """Types the filter of a button of the profile, whose place depends on the font."""
        buttons = csv.reader((ROOT / "packaging/profile/KRaft/dfilter_buttons").read_text().splitlines())
        [text] = [button[2] for button in buttons if button[1:2] == [label]]
        self.press(title, "ctrl+slash", "ctrl+a")
        self.tool("xdotool", "type", f"{text} ")  # the space closes the list of completions
        self.tool("xdotool", "sleep", "1", "key", "Return", "sleep", "1")

    def select(self, title, frame):
        self.until("the packets", lambda: self.rows(title))
        self.press(title, "ctrl+g", "ctrl+a", *str(frame), "Return")

    def start_live(self, length):
        """Writes the start of a capture to a pipe. Returns the pipe and the rest."""
        capture = (self.home / "duplicate.pcap").read_bytes()
        pipe = self.enterContext(open(self.home / "live", "r+b", buffering=0))
        pipe.write(capture[:length])
        return pipe, capture[length:]

    def open_diagnosis(self, title):
        self.until("the report", lambda: self.find(TITLE) or self.press(title, "alt+k", "d"))

    def copied(self, words):
        """What the button Copy gives, as soon as it has these words."""

        def attempt():
            self.click("Copy")
            text = self.clipboard()
            return words in text and text

        return self.until(repr(words), attempt)

    def shown(self):
        """The text in the window. Unlike Copy, it has the line that says what a button has done."""
        self.press(TITLE, "shift")
        self.tool("xdotool", "mousemove", "--window", *self.find(TITLE), "300", "100", "click", "1")
        self.press(TITLE, "ctrl+a", "ctrl+c")
        return self.clipboard()

    def click_from_corner(self, title, left, up):
        """Clicks this many pixels away from the lower right corner of a window."""
        self.press(title, "shift")
        [window] = self.find(title)
        width, height = map(int, re.search(r"(\d+)x(\d+)", self.tool("xdotool", "getwindowgeometry", window)).groups())
        self.tool("xdotool", "mousemove", "--window", window, str(width - left), str(height - up), "click", "1")

    def click(self, *buttons):
        """The places of buttons depend on the font. So this goes there with Tab, from the search field above them."""
        for button in buttons:
            self.click_from_corner(TITLE, 300, 55)
            self.press(TITLE, *["Tab"] * (1 + BUTTONS.index(button)), "space")

    def test_the_buttons_lead_through_the_problems_and_to_their_packets(self):
        self.open("address.pcap", "-r", "address.pcap")
        self.assertIn("\nNote 1, ", self.copied("Problem 1 of 1, ongoing: localhost:9999 refuses connections from clients"))
        self.click("Next problem")
        self.assertIn("\nProblem 1, ", self.copied("Note 1 of 1, ongoing: Brokers 1, 2 advertise the same address"))
        self.click("Next problem", "Show packets")
        self.assertIn("Brokers 1, 2 advertise", self.copied("Problem 1 of 1"), "a display filter hides nothing of the report")
        self.assertEqual(self.display_filter("address.pcap"), "frame.number in {8, 12, 17, 124}", "Metadata, then the resets")

    def test_the_entry_before_the_first_is_the_last(self):
        self.open("old.pcap", "-r", "old.pcap")
        self.copied("Problem 1 of 1")
        self.click("Previous problem")
        self.copied("Note 2 of 2")

    def test_the_filter_of_show_packets_follows_the_selected_entry(self):
        self.open("address.pcap", "-r", "address.pcap")
        self.copied("Problem 1 of 1")
        self.click("Show packets")
        of_problem = self.display_filter("address.pcap")
        self.click("Next problem")
        of_note = self.display_filter("address.pcap")
        self.assertNotEqual(of_note, of_problem)
        self.click("Show packets")
        self.assertEqual(self.display_filter("address.pcap"), of_note)

    def test_next_problem_keeps_the_filter_of_the_user_and_says_what_it_hides(self):
        self.open("address.pcap", "-r", "address.pcap", "-Y", "frame.number == 1")
        self.copied("Problem 1 of 1")
        self.click("Next problem")
        self.assertIn("The display filter hides the first frame of this entry. Click Show packets.", self.shown())
        self.assertEqual(self.display_filter("address.pcap"), "frame.number == 1")
        self.click("Show packets")
        self.assertNotIn("The display filter hides", self.shown())

    def test_the_conversation_filter_has_the_address_of_the_client(self):
        self.launch("-r", "stuck.pcap")
        for frame in FETCH_REQUEST, FETCH_RESPONSE:
            self.select("stuck.pcap", frame)
            # Conversation Filter is the sixth entry that is enabled, and Kafka client is its last one.
            self.press("stuck.pcap", "alt+a", *["Down"] * 5, "Right", "Up", "Return")
            self.assertEqual(self.display_filter("stuck.pcap"), 'kraft.client_id == "consumer-pill-1" and ip.addr == 10.77.0.26')
            self.press("stuck.pcap", "BackSpace", "Return")

    def test_the_conversation_filter_of_a_group_has_the_short_name(self):
        self.launch("-r", "stuck.pcap")
        self.select("stuck.pcap", JOIN_REQUEST)
        self.press("stuck.pcap", "alt+a", *["Down"] * 5, "Right", "Up", "Return")
        self.assertEqual(self.display_filter("stuck.pcap"), 'kraft.group == "pill"')

    def test_this_group_on_a_fetch_shows_the_group_messages_of_its_client(self):
        self.launch("-r", "stuck.pcap")
        self.select("stuck.pcap", FETCH_RESPONSE)
        self.apply_button("stuck.pcap", "This group")
        self.until("FindCoordinator and JoinGroup", lambda: [row[0] for row in self.rows("stuck.pcap")[:4]] == ["14", "27", "36", "38"])

    def test_show_packets_applies_the_printed_filter(self):
        self.open("duplicate.pcap", "-r", "duplicate.pcap")
        report = self.copied(TWO_BROKERS)
        self.assertNotRegex(report, "--table|tshark|Overview")
        self.assertIn("frame.number in {95, 96, 122, 123}", report)
        self.click("Show packets")
        self.assertEqual([int(row[0]) for row in self.rows("duplicate.pcap")], [95, 96, 122, 123])
        self.assertEqual(self.marked("duplicate.pcap"), [95, 96, 122, 123])

    def test_a_filter_on_the_marks_works_when_the_file_is_opened(self):
        self.launch("-r", "stuck.pcap", "-Y", "kraft.problem == 1")
        marked = self.until("the marks", lambda: self.marked("stuck.pcap"))
        self.assertEqual(len(self.rows("stuck.pcap")), len(marked))

    def test_the_marks_survive_a_redissection(self):
        self.launch("-r", "duplicate.pcap")
        self.until("the marks", lambda: self.marked("duplicate.pcap") == DUPLICATE_EVIDENCE)
        # To ignore a packet, Wireshark dissects all others again.
        self.press("duplicate.pcap", "End", "ctrl+d")
        self.until("the redissection", lambda: "Ignored" in self.rows("duplicate.pcap")[-1][-1])
        self.assertEqual(self.marked("duplicate.pcap"), DUPLICATE_EVIDENCE)

    def test_the_marks_appear_when_a_live_capture_ends(self):
        pipe, rest = self.start_live(12_000)
        self.launch("-k", "-i", "./live")
        self.until("the first packets", lambda: self.rows("live"))
        pipe.write(rest)
        self.until("all packets", lambda: len(self.rows("live")) == 242)
        self.assertEqual(self.marked("live"), [])
        pipe.close()
        self.until("the marks", lambda: self.marked("live") == DUPLICATE_EVIDENCE)

    def test_a_filter_on_the_marks_shows_them_when_a_live_capture_is_stopped(self):
        self.start_live(None)
        self.launch("-k", "-i", "./live")
        self.until("all packets", lambda: len(self.rows("live")) == 242)
        self.apply_button("live", "Problems")
        self.press("live", "shift")
        self.tool("xdotool", "mousemove", "53", "40", "click", "1")  # Stop
        self.until("the marks", lambda: self.marked("live") == DUPLICATE_EVIDENCE)
        self.assertEqual(len(self.rows("live")), len(DUPLICATE_EVIDENCE))

    def test_export_objects_saves_the_values(self):
        folder = self.home / "saved"
        folder.mkdir()
        folder.chmod(0o777)
        self.launch("-r", "formats.pcap", "-Y", "json")
        self.until("the packets with JSON", lambda: self.rows("formats.pcap"))
        # Export Objects is the third entry from the end, and KRaft is its fifth.
        self.press("formats.pcap", "alt+f", "Up", "Up", "Up", "Right", *["Down"] * 4, "Return")
        # In Wireshark 5.0, the buttons have another order.
        save_all = 230 if self.version >= (5, 0) else 310
        self.until("Save All", lambda: self.find("Save All Objects") or self.click_from_corner("KRaft object list", save_all, 23))
        self.press("Save All Objects", "ctrl+a")
        self.tool("xdotool", "type", str(folder))
        self.until("the folder", lambda: not self.find("Save All Objects") or self.tool("xdotool", "key", "Return", "sleep", "1"))
        self.until("the files", lambda: len(list(folder.iterdir())) == 24)
        self.assertIn('"green tea"', (folder / "json-0_0_k0_produce.json").read_text())

    def test_the_menu_opens_the_tables(self):
        self.wireshark = self.start([*AS_USER, "wireshark", "-r", "duplicate.pcap"], env=self.env, cwd=self.home)
        entries = {
            "Kafka KRaft Timeline": ["Down"] * 4,
            "Kafka KRaft Clients": ["Down"] * 5,
            "Kafka KRaft Brokers": ["Up", "Up", "Right"],
            "Service Response Time": ["Up", "Right", "Up"],
        }
        for title, keys in entries.items():
            self.until(title, lambda: self.find(title) or self.press("duplicate.pcap", "alt+k", *keys, "Return"))
            # Its title has the name of the file, too.
            self.press(title, "Escape")

    def test_the_timeline_is_in_the_packet_list_until_the_filter_is_cleared(self):
        self.launch("-r", "duplicate.pcap")
        usual = {row[0]: row[-1] for row in self.until("the packets", lambda: self.rows("duplicate.pcap"))}
        self.press("duplicate.pcap", "alt+k", "t")
        self.until("the filter", lambda: self.display_filter("duplicate.pcap") == "kraft.event")
        events = {row[0]: row[-1] for row in self.rows("duplicate.pcap")}
        self.assertIn("DUPLICATE_BROKER_REGISTRATION", events["93"])
        self.assertEqual([frame for frame, info in events.items() if info == usual[frame]], [])
        self.press("duplicate.pcap", "ctrl+slash", "ctrl+a", "BackSpace", "Return")
        self.until("the usual Info", lambda: {row[0]: row[-1] for row in self.rows("duplicate.pcap")} == usual)

    def test_the_toolbar_applies_the_filter_of_a_group(self):
        self.launch("-r", "stuck.pcap")
        self.until("the packets", lambda: self.rows("stuck.pcap"))
        self.tool("xdotool", "mousemove", *GROUP_SELECTOR, "click", "5", "sleep", "1")  # the wheel selects the next choice
        rows = {int(row[0]): row[-1] for row in self.rows("stuck.pcap")}
        self.assertEqual(rows[min(rows)], "FindCoordinator v6 Request, group pill")
        self.assertLessEqual({JOIN_REQUEST, FETCH_REQUEST, FETCH_RESPONSE}, set(rows))

    def records_window(self, title):
        """Chooses Kafka > Records. Returns the file of the second window."""
        self.press(title, "alt+k", "r")
        self.until("the second window", lambda: self.find(RECORDS))
        [path] = self.home.glob(f"kraft-*/{RECORDS}*")
        return path

    def test_the_records_open_in_a_second_window_whose_private_file_is_removed(self):
        self.env["TMPDIR"] = str(self.home)
        self.launch("-r", "losses.pcap")
        self.until("the packets", lambda: self.rows("losses.pcap"))
        path = self.records_window("losses.pcap")
        self.assertEqual(path.parent.stat().st_mode & 0o777, 0o700)
        lost = self.until("the lost records", lambda: [row[-1] for row in self.rows(RECORDS) if row[-1].startswith("[Lost] ")])
        self.assertIn('key "n17"', lost[0])
        self.open_diagnosis(RECORDS)
        self.copied("a frame for each record of losses.pcap")

        # The first window ends first, so the second one has to delete the file.
        self.press("^losses.pcap", "ctrl+q")
        self.assertEqual(self.wireshark.wait(60), 0)
        self.assertTrue(path.exists())
        self.press(RECORDS, "ctrl+q")
        deadline = time.monotonic() + 60
        while path.parent.exists():
            self.assertLess(time.monotonic(), deadline, "the folder stays")
            time.sleep(0.5)

    def test_the_records_of_a_live_capture_open_while_it_goes_on(self):
        self.env["TMPDIR"] = str(self.home)
        self.launch("-k", "-i", str(self.home / "live"))
        capture = (self.home / "formats.pcap").read_bytes()
        self.enterContext(open(self.home / "live", "r+b", buffering=0)).write(capture)
        self.until("the packets", lambda: any("Produce" in row[-1] for row in self.rows("Capturing")))
        path = self.records_window("Capturing")
        self.until("the rows", lambda: any(row[-1].startswith("produce ") for row in self.rows(RECORDS)))
        self.press(RECORDS, "ctrl+q")
        self.until("the end of the file", lambda: not path.parent.exists())
        self.assertTrue(self.find("Capturing"))

    def test_a_table_that_the_command_line_opens_has_its_rows(self):
        self.launch("-r", "stuck.pcap", "-z", "kraft,clients")

        def copies_the_consumer():
            self.click_from_corner("Kafka KRaft Clients", 230, 23)
            return "consumer-pill-1" in self.clipboard()

        self.until("the rows", copies_the_consumer)

    def test_a_table_has_the_verbose_columns_and_names_its_entries(self):
        self.launch("-r", "stuck.pcap", "-z", "kraft,groups")
        self.until("the rows", lambda: self.click_from_corner("Kafka KRaft Groups", 230, 23) or "pill" in self.clipboard())
        self.assertRegex(self.clipboard(), "Group +Cluster +Status +State +Lag +Lag known in")
        self.assertRegex(self.clipboard(), "pill +Problem 1 ")
        self.assertNotIn("is stuck", self.clipboard())

    def details(self, title, *keys):
        """The visible lines of the packet details, after pressing some keys there."""
        self.press(title, "shift")
        self.tool("xdotool", "mousemove", "300", "600", "click", "1")
        self.press(title, *keys, "ctrl+alt+shift+a")
        return self.clipboard()

    def test_one_click_shows_the_records_and_what_is_collapsed_stays_so(self):
        self.launch("-r", "formats.pcap", "-Y", "kraft.request and kraft.value")
        first, second, *_ = [row[0] for row in self.until("the packets", lambda: self.rows("formats.pcap"))]
        self.select("formats.pcap", first)
        opened = self.details("formats.pcap", "Home", "End", "Right")
        self.assertIn("Record: offset", opened)
        self.assertNotIn("Value Length", opened)

        lines = [line.strip() for line in opened.splitlines()]
        # Wireshark expands the selected item in the next packet, so this leaves it.
        self.details("formats.pcap", "Home", *["Down"] * lines.index("Topic Data: 1"), "Left", "Up")
        self.press("formats.pcap", "ctrl+r")
        self.select("formats.pcap", second)
        collapsed = self.details("formats.pcap")
        self.assertIn("Topic Data", collapsed)
        self.assertNotIn("Record: offset", collapsed)

    def test_one_click_shows_the_listeners_and_features(self):
        self.launch("-r", "duplicate.pcap")
        self.select("duplicate.pcap", 36)
        # The last line is the event of this packet.
        self.assertRegex(self.details("duplicate.pcap", "Home", "End", "Up", "Right"), "(?s)Listener: .*19092.*Feature: .*metadata.version")

    def test_the_browser_gets_a_private_page_that_is_removed_on_exit(self):
        browser = self.home / "xdg-open"
        browser.write_text('#!/bin/sh\necho "$1" > "$HOME/url"\n')
        browser.chmod(0o755)
        self.env["PATH"] = f"{self.home}:{self.env['PATH']}"
        self.launch("-r", "duplicate.pcap")
        self.until("the packets", lambda: self.rows("duplicate.pcap"))
        self.press("duplicate.pcap", "alt+k", "b")
        url = self.until("the browser", lambda: (self.home / "url").exists() and (self.home / "url").read_text())

        page = Path(url.strip().removeprefix("file://"))
        self.assertIn(TWO_BROKERS, page.read_text())
        self.assertEqual([path.stat().st_mode & 0o777 for path in (page.parent, page)], [0o700, 0o600])
        self.assertIn(f"If no browser opens, open {page}", self.shown())
        self.press("duplicate.pcap", "ctrl+q")
        self.assertEqual(self.wireshark.wait(60), 0)
        self.assertFalse(page.parent.exists())

    def test_the_window_shows_what_copy_gives(self):
        self.open("duplicate.pcap", "-r", "duplicate.pcap")
        copied = self.copied(TWO_BROKERS)
        self.assertNotIn("\nBrokers\n", copied, "a problem comes without the overview")
        self.assertEqual(self.shown().split(), ["Copied", "to", "the", "clipboard.", *copied.split()])

    def test_the_page_is_saved_with_masked_names_and_overwrites_nothing(self):
        self.open("duplicate.pcap", "-r", "duplicate.pcap")
        self.copied(TWO_BROKERS)
        self.click("Mask")
        self.assertNotIn("127.0.0.1", self.copied("host-1:19092"))
        for name in "kafka.html", "kafka-2.html":
            self.click("Save HTML")
            self.press("Save the report", "Return")
            page = self.until(name, lambda: (self.home / name).exists() and (self.home / name).read_text())
            self.assertIn("node.id 1: host-1:19092 and host-1:19094", page)
            self.assertNotIn("127.0.0.1", page)
            self.assertNotIn("duplicate.pcap", page)
            self.assertEqual((self.home / name).stat().st_mode & 0o077, 0)
        # The name that the dialog offers is taken meanwhile.
        self.click("Save HTML")
        self.press("Save the report", "shift")
        taken = self.home / "kafka-3.html"
        taken.write_text("of somebody else")
        taken.chmod(0o666)
        self.press("Save the report", "Return")
        self.until("the error", lambda: f"Not saved: {taken} exists" in self.shown())
        self.assertEqual(taken.read_text(), "of somebody else")
        # Without the mask, the page names the capture.
        self.click("Mask", "Save HTML")
        self.press("Save the report", "Return")
        unmasked = self.home / "kafka-4.html"
        self.until("the name of the capture", lambda: unmasked.exists() and "<title>duplicate.pcap: " in unmasked.read_text())

    def test_it_survives_a_reload_another_file_and_being_closed(self):
        self.open("duplicate.pcap", "-r", "duplicate.pcap")
        self.copied(TWO_BROKERS)
        self.press("duplicate.pcap", "ctrl+r", "ctrl+o")
        self.press("Open Capture File", "ctrl+a")
        self.tool("xdotool", "type", f"{self.home}/address.pcap")
        self.until("the other file", lambda: self.find("address.pcap") or self.tool("xdotool", "key", "Return", "sleep", "1"))
        self.assertNotIn(TWO_BROKERS, self.copied("localhost:9999 refuses connections from clients"))
        self.click("Show packets")
        self.press(TITLE, "Escape")
        self.press("address.pcap", "ctrl+r", "alt+k", "d", "alt+k", "d")
        self.copied("localhost:9999 refuses connections from clients")
        self.press("address.pcap", "ctrl+w")
        self.click("Next problem", "Show packets", "Mask", "Copy")
        self.press("Wireshark Network Analyzer", "ctrl+q")
        self.assertEqual(self.wireshark.wait(60), 0)

    def launch_with_log(self, *arguments):
        (self.home / "log").touch()
        (self.home / "log").chmod(0o666)
        self.launch("--log-level", "info", "--log-file", "log", *arguments)

    def loads(self):
        """For each first pass that has ended: the number of frames that were read ahead, that of runs, and whether there were errors."""
        line = r"(\d+) frames were read ahead in (\d+) runs, .* Mispredictions: 0\. Errors so far: (\w+)"
        return re.findall(line, (self.home / "log").read_text())

    def has_runner(self):
        """Whether the plugin's second thread exists."""
        names = Path(f"/proc/{self.wireshark.pid}/task").glob("*/comm")
        return "kraft" in self.tool("cat", *names).split()

    def start_long_load(self, **options):
        """Opens a file that takes several seconds to load."""
        (self.home / "long.pcap").write_bytes(long_capture(**options))
        self.launch_with_log("-r", "long.pcap")
        self.until("the runner", self.has_runner)

    def quit(self, title):
        """Wireshark refuses to quit while it reads the packets for a window."""

        def has_ended():
            if self.find(title):
                self.press(title, "ctrl+q")
            time.sleep(2)
            return self.wireshark.poll() is not None

        self.until("the end", has_ended)
        self.assertEqual(self.wireshark.poll(), 0)

    def test_a_load_is_stopped_and_then_repeated(self):
        self.start_long_load()
        # The place of the Stop button in the status bar depends on the font, and on the version of Wireshark.
        for x in range(280, 460, 10):
            self.tool("xdotool", "mousemove", str(x), "789", "click", "1")
        [(frames, _, _)] = self.until("the end of the load", self.loads)
        self.assertLess(int(frames), 2 * EXCHANGES - 10)
        self.assertFalse(self.has_runner())
        # A message box without a title says that packets were discarded.
        self.tool("xdotool", "sleep", "2", "mousemove", "720", "400", "click", "1", "key", "Return")
        self.open_diagnosis("long.pcap")
        self.assertRegex(self.copied("The reading was stopped after frame"), r"goes\s+up\s+to\s+frame\s+\d+")
        self.press(TITLE, "Escape")
        self.press("long.pcap", "ctrl+r")
        self.until("the reload", lambda: self.loads()[1:])
        self.open_diagnosis("long.pcap")
        self.copied(TWO_BROKERS)
        self.quit("long.pcap")

    def test_it_survives_close_reload_and_quit_during_a_load(self):
        self.start_long_load()
        self.press(WHILE_LOADING, "ctrl+w", "ctrl+r", "ctrl+q")
        self.assertEqual(self.loads(), [], "the load has ended before the keys")
        # Wireshark refuses all three while it reads.
        self.open_diagnosis("long.pcap")
        self.copied(TWO_BROKERS)
        self.assertFalse(self.has_runner())
        self.quit("long.pcap")

    def test_it_survives_each_button_and_being_closed_during_a_retap(self):
        self.start_long_load()
        self.until("the end of the load", self.loads)
        for buttons in [], ["Next problem", "Show packets", "Refresh"], ["Previous problem", "Mask", "Copy"]:
            self.open_diagnosis("long.pcap")
            self.assertIn("Reading the capture", self.shown(), "the retap has ended before the keys")
            self.click(*buttons)
            self.press(TITLE, "Escape")
            self.until("the window to close", lambda: not self.find(TITLE))
        self.open_diagnosis("long.pcap")
        self.copied("Two brokers have node.id 1: host-1:19092")
        self.quit("long.pcap")

    def test_a_click_and_a_new_filter_during_a_load_lose_no_frame(self):
        # Wireshark 4.0 has no rows for the frames that it loads after the filter was applied. So the test looks at the first
        # registration, which only those frames make part of a problem.
        exchanges, registration = EXCHANGES // 3, DUPLICATE_EVIDENCE[:2]
        self.start_long_load(exchanges=exchanges, after=registration[-1])
        self.tool("xdotool", "mousemove", "100", "152", "click", "1")
        self.press(WHILE_LOADING, "ctrl+slash")
        self.tool("xdotool", "type", "kraft.api_key == 62 ")
        self.tool("xdotool", "sleep", "0.3", "key", "Return")
        [(frames, _, _)] = self.until("the end of the load", self.loads)
        self.assertLess(int(frames), 2 * exchanges - 10, "the load has ended before the keys")
        self.until("the marks", lambda: self.marked("long.pcap")[:2] == registration)
        self.open_diagnosis("long.pcap")
        self.assertNotIn("Not read", self.copied(TWO_BROKERS))
        self.quit("long.pcap")

    def test_a_preference_is_changed_during_a_load(self):
        (self.home / ".config/wireshark/preferences").write_text("kraft.analyze: FALSE\n")
        self.start_long_load()
        self.press(WHILE_LOADING, "ctrl+shift+a")
        self.press("Configuration Profiles", "Up", "Return")
        frames, _, _ = self.until("the end of the load", self.loads)[0]
        self.assertLess(int(frames), 2 * EXCHANGES - 10, "Wireshark starts again")
        self.open_diagnosis("long.pcap")
        self.copied("kraft.analyze")
        self.quit("long.pcap")

    def test_a_file_with_ignored_packets_or_shifted_times_is_not_read_ahead(self):
        (self.home / "long.pcap").write_bytes(long_capture(exchanges=2000))
        self.launch_with_log("-r", "long.pcap")
        self.until("the end of the load", self.loads)

        def passes_after_toggling_ignore():
            """Ignoring a packet, or taking that back, makes Wireshark dissect all packets again."""
            self.press("long.pcap", "ctrl+d")
            self.open_diagnosis("long.pcap")
            self.copied(TWO_BROKERS)
            self.press(TITLE, "Escape")
            return len(self.loads())

        self.select("long.pcap", 1)
        self.assertEqual([passes_after_toggling_ignore(), passes_after_toggling_ignore()], [1, 2])
        self.press("long.pcap", "ctrl+shift+t")
        self.press("Time Shift", "Tab", "1", "Return", "Escape")
        self.assertEqual([passes_after_toggling_ignore(), passes_after_toggling_ignore()], [2, 2])

    def test_a_live_capture_goes_on_after_a_redissection_that_was_read_ahead(self):
        capture = long_capture(exchanges=20_000)
        pipe = self.enterContext(open(self.home / "live", "r+b", buffering=0))
        (self.home / ".config/wireshark/preferences").write_text("gui.ask_unsaved: FALSE\n")
        self.launch_with_log("-k", "-i", "./live")
        rest = len((self.home / "duplicate.pcap").read_bytes()) - 12_000
        pipe.write(capture[:-rest])
        time.sleep(3)  # Wireshark reads what dumpcap has written a few times per second
        self.assertEqual(self.loads(), [], "a live capture is not read ahead")
        # Another profile makes Wireshark dissect all packets again.
        self.press("live", "ctrl+shift+a")
        self.press("Configuration Profiles", "Up", "Return")
        [(frames, _, _)] = self.until("the redissection", self.loads)
        self.assertGreater(int(frames), 39_000)
        pipe.write(capture[-rest:])
        # Frames that arrive while the window opens would cause another redissection.
        time.sleep(3)
        self.open_diagnosis("live")
        self.copied(TWO_BROKERS)
        self.assertFalse(self.has_runner())
        self.quit("live")

    def test_a_file_is_read_ahead_and_keeps_its_severity(self):
        self.launch_with_log("-r", "duplicate.pcap")
        [(frames, runs, has_errors)] = self.until("the end of the load", self.loads)
        self.assertGreater(int(frames), 2 * int(runs))
        self.assertEqual(has_errors, "yes")
        self.press("duplicate.pcap", "ctrl+r")
        self.assertEqual(self.until("the reload", lambda: self.loads()[1:]), self.loads()[:1])
        self.open_diagnosis("duplicate.pcap")
        self.copied(TWO_BROKERS)

    def test_opening_it_does_not_change_what_a_filter_shows(self):
        def shows_the_request():
            self.tool("xdotool", "mousemove", "100", "118", "click", "1")  # the first row
            self.press("duplicate.pcap", "ctrl+c")
            return "BrokerRegistration v4 Request" in self.clipboard()

        def apply_filter():
            self.press("duplicate.pcap", "ctrl+slash", "ctrl+a")
            # Only a second pass knows this field.
            self.tool("xdotool", "type", "kraft.response_in == 123")
            self.tool("xdotool", "sleep", "1", "key", "--delay", "500", "Return", "Return", "sleep", "1")
            return shows_the_request()

        self.wireshark = self.start([*AS_USER, "wireshark", "-r", "duplicate.pcap"], env=self.env, cwd=self.home)
        self.until("the filter", apply_filter)
        self.open_diagnosis("duplicate.pcap")
        self.copied(TWO_BROKERS)
        self.assertTrue(shows_the_request())

    def test_it_follows_a_live_capture(self):
        pipe, rest = self.start_live(12_000)
        self.open("live", "-k", "-i", "./live")
        self.assertNotIn(TWO_BROKERS, self.copied("No problems detected"))
        pipe.write(rest)
        self.copied(TWO_BROKERS)
        self.press(TITLE, "Escape")
        self.open_diagnosis("live")
        self.copied(TWO_BROKERS)

    def test_new_packets_leave_the_text_alone_until_refresh(self):
        pipe, rest = self.start_live(-10)
        self.launch("-k", "-i", "./live")
        self.until("the packets", lambda: len(self.rows("live")) == 241)
        self.open_diagnosis("live")
        before = self.copied("up to frame 241.")
        pipe.write(rest)
        self.until("the last packet", lambda: len(self.rows("live")) == 242)
        time.sleep(4)  # Wireshark draws its windows every 3 s
        self.assertEqual(self.copied(TWO_BROKERS), before)
        self.click("Refresh")
        self.copied("up to frame 242.")


if __name__ == "__main__":
    unittest.main()
