"""Python 2: a master of Apache Mesos 1.11.0, or agents of it that join another master.

    cluster.py [MASTER | ZK_URL]

The native scheduler driver carries the whole of libmesos. A driver whose master is "local"
starts a master and MESOS_NUM_SLAVES agents in this process; MESOS_ variables are their flags.
With MASTER (host:port) the agents of this process join that one in its place. With ZK_URL
(zk://host:port/path) they find the leader in ZooKeeper. Without agents the master does: it stands
for election and its log's replicas find each other there, as with --zk.
"""
import ctypes
import os
import sys
import threading

import mesos.interface
import mesos.scheduler
from mesos.interface import mesos_pb2

STRING = "NSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE"
APPOINT = "_ZN5mesos6master8detector24StandaloneMasterDetector7appointERK6OptionINS_10MasterInfoEE"
APPOINT_PID = "_ZN5mesos6master8detector24StandaloneMasterDetector7appointERKN7process4UPIDE"
PARSE_PID = "_ZN7process4UPIDC1EPKc"
PARSE_URL = "_ZN9zookeeper3URL5parseERK" + STRING
DETECTOR = "_ZN5mesos6master8detector23ZooKeeperMasterDetectorC1ERKN9zookeeper3URLERK8Duration"
STANDALONE_INITIALIZE = "_ZN5mesos6master9contender25StandaloneMasterContender10initializeERKNS_10MasterInfoE"
CONTENDER = "_ZN5mesos6master9contender24ZooKeeperMasterContenderC1ERKN9zookeeper3URLERK8Duration"
INITIALIZE = "_ZN5mesos6master9contender24ZooKeeperMasterContender10initializeERKNS_10MasterInfoE"
LOG = ("_ZN5mesos3log3LogC1EiRKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE"
       "RKSt3setIN7process4UPIDESt4lessISC_ESaISC_EEbRK6OptionIS7_E")
ZOOKEEPER_LOG = ("_ZN5mesos3log3LogC1EiRKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE"
                 "S9_RK8DurationS9_RK6OptionIN9zookeeper14AuthenticationEEbRKSD_IS7_E")
SESSION_TIMEOUT = 6 * 10 ** 9
READ, WRITE, EXECUTE = 1, 2, 4
PAGE = 4096


def load():
    with open("/proc/self/maps") as maps:
        path = next(line.split()[-1] for line in maps if line.rstrip().endswith("_scheduler.so"))
    return ctypes.CDLL(path)


library = load()
kept = []


def function(name, arguments):
    """Returns a function of libmesos that takes pointers."""
    found = library[name]
    found.argtypes = [ctypes.c_void_p] * arguments
    return found


def keep(value):
    kept.append(value)
    return value


def replace(name, arguments, replacement):
    """Puts a jump to `replacement` at the beginning of a function of libmesos."""
    kind = ctypes.CFUNCTYPE(None, *[ctypes.c_void_p] * arguments)
    target = ctypes.cast(keep(kind(replacement)), ctypes.c_void_p).value
    jump = "\xff\x25\0\0\0\0" + buffer(ctypes.c_uint64(target))[:]
    place = ctypes.cast(library[name], ctypes.c_void_p).value
    protect = ctypes.CDLL(None).mprotect
    protect.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]
    pages = place & -PAGE, 2 * PAGE
    if protect(pages[0], pages[1], READ | WRITE | EXECUTE) != 0:
        raise SystemExit("mprotect")
    ctypes.memmove(place, jump, len(jump))
    protect(pages[0], pages[1], READ | EXECUTE)


def string(text):
    """Returns a std::string: a pointer, the length and room for short texts."""
    data = keep(ctypes.create_string_buffer(text))
    return keep((ctypes.c_uint64 * 4)(ctypes.addressof(data), len(text)))


def lead_agents_to(pid):
    """Local mode appoints its master as the leader that its agents detect. This appoints `pid`."""
    upid = keep(ctypes.create_string_buffer(4096))
    function(PARSE_PID, 2)(upid, pid)
    replace(APPOINT, 2, lambda detector, _: function(APPOINT_PID, 2)(detector, upid))


def use_zookeeper(url, stand):
    """Local mode knows neither detection nor election in ZooKeeper. This creates the objects for
    them in the places of its own ones, which are at least as large."""
    parsed = keep(ctypes.create_string_buffer(4096))
    function(PARSE_URL, 2)(parsed, string(url))
    # A Try<URL> is an Option<URL>, which begins with its state.
    parsed = ctypes.addressof(parsed) + 8
    timeout = keep(ctypes.c_int64(SESSION_TIMEOUT))
    replace(APPOINT, 2, lambda detector, _: function(DETECTOR, 3)(
        detector, parsed, ctypes.addressof(timeout)))
    if not stand:
        return

    def initialize(contender, info):
        function(CONTENDER, 3)(contender, parsed, ctypes.addressof(timeout))
        function(INITIALIZE, 2)(contender, info)

    servers, path = url[len("zk://"):].split("/", 1)
    servers, path = string(servers), string("/" + path + "/log_replicas")
    nothing = keep(ctypes.create_string_buffer("\1", 256))

    def log(this, quorum, folder, _, initialize, prefix):
        quorum = int(os.environ.get("MESOS_QUORUM", quorum))
        function(ZOOKEEPER_LOG, 9)(this, quorum, folder, servers, ctypes.addressof(timeout), path,
                                   nothing, initialize, prefix)

    replace(STANDALONE_INITIALIZE, 2, initialize)
    replace(LOG, 6, log)


class Idle(mesos.interface.Scheduler):
    """Wants nothing: its driver only holds the cluster up."""

    def registered(self, driver, framework_id, master):
        print("the master is at 127.0.0.1:%d" % master.port)
        driver.suppressOffers()

    def resourceOffers(self, driver, offers):
        for offer in offers:
            driver.declineOffer(offer.id, mesos_pb2.Filters(refuse_seconds=31536000.0))


if len(sys.argv) > 1:
    if sys.argv[1].startswith("zk://"):
        use_zookeeper(sys.argv[1], stand=os.environ["MESOS_NUM_SLAVES"] == "0")
    else:
        lead_agents_to("master@" + sys.argv[1])
driver = mesos.scheduler.MesosSchedulerDriver(
    Idle(), mesos_pb2.FrameworkInfo(user="root", name="idle"), "local")
driver.start()
threading.Event().wait(1e9)
