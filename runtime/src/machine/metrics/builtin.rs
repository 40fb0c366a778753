//! Descriptions of the runtime's own metrics.

use super::Description;

const SECONDS_PER_DAY: f64 = 86_400.0;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description::counter(
        "runtime/messages_sent",
        "runtime_messages_sent_total",
        "Messages sent to other nodes.",
    ),
    Description::counter(
        "runtime/messages_dropped_{reason}",
        "runtime_messages_dropped_total",
        "Messages that were dropped. /__dropped__ and /__peers__ have details.",
    ),
    Description::counter(
        "runtime/messages_lost_with_connection",
        "runtime_messages_lost_total",
        "Messages that were still waiting when their connection ended.",
    ),
    Description::counter(
        "runtime/slow_handlers",
        "runtime_slow_handlers_total",
        "Events that held up an actor for long. The log names them.",
    ),
    Description::counter(
        "runtime/open_requests_forgotten",
        "runtime_open_requests_forgotten_total",
        "Unanswered requests of supervised actors whose askers would not be told of a panic.",
    ),
    Description::gauge(
        "runtime/peer_connections",
        "runtime_peer_connections",
        "Connections to other nodes.",
    ),
    Description::counter(
        "runtime/peer_connections_broken",
        "runtime_peer_connections_broken_total",
        "Connections to other nodes that broke.",
    ),
    Description::counter(
        "runtime/peer_connections_evicted",
        "runtime_peer_connections_evicted_total",
        "Connections to other nodes that were closed to make room for new ones.",
    ),
    Description::counter(
        "runtime/peer_writes",
        "runtime_peer_writes_total",
        "Writes to other nodes, each of one or more messages.",
    ),
    Description::gauge(
        "runtime/peer_bytes_waiting",
        "runtime_peer_backlog_bytes",
        "Size of the messages that wait to be sent.",
    ),
    Description::gauge(
        "runtime/connections",
        "runtime_connections",
        "Open incoming connections.",
    ),
    Description::counter(
        "runtime/connections_ended_{reason}",
        "runtime_connections_ended_total",
        "Incoming connections that were closed because the client was too slow.",
    ),
    Description::counter(
        "runtime/connections_evicted",
        "runtime_connections_evicted_total",
        "Incoming connections that were closed to make room for new ones.",
    ),
    Description::counter(
        "runtime/connections_refused",
        "runtime_connections_refused_total",
        "New connections for which there was no room.",
    ),
    Description::counter(
        "runtime/connections_held_back",
        "runtime_connections_held_back_total",
        "Times that a connection had to wait because an actor's mailbox was full.",
    ),
    Description::counter(
        "runtime/requests_refused_{reason}",
        "runtime_requests_refused_total",
        "HTTP requests that were refused because of a limit.",
    ),
    Description::gauge(
        "runtime/request_bytes_held",
        "runtime_request_memory_bytes",
        "Memory held by the bodies of requests and their decoded calls.",
    ),
    Description::gauge(
        "runtime/answer_bytes_waiting",
        "runtime_response_backlog_bytes",
        "Size of the large responses that clients have not read yet.",
    ),
    Description::counter(
        "runtime/answers_ended_reader_slow",
        "runtime_responses_aborted_total",
        "Large responses that were aborted because the client was too slow.",
    ),
    Description::gauge("runtime/streams", "runtime_streams", "Open event streams."),
    Description::gauge(
        "runtime/stream_bytes_waiting",
        "runtime_stream_backlog_bytes",
        "Size of the events that the readers of streams have not read yet.",
    ),
    Description::counter(
        "runtime/streams_ended_reader_slow",
        "runtime_streams_aborted_total",
        "Event streams that were ended because the reader was too slow.",
    ),
    Description::counter(
        "runtime/log_lines_dropped",
        "runtime_log_lines_dropped_total",
        "Log lines that could not be written, or were repeated too often.",
    ),
    Description::counter(
        "runtime/trace_events",
        "runtime_trace_events_total",
        "Events recorded for traces.",
    ),
    Description::counter(
        "runtime/trace_events_forgotten",
        "runtime_trace_events_forgotten_total",
        "Recorded events that made room for newer ones.",
    ),
    Description::gauge(
        "runtime/tls_certificate_days_left",
        "runtime_tls_certificate_remaining_seconds",
        "Time until this process's certificate expires.",
    )
    .scaled(SECONDS_PER_DAY),
    Description::gauge(
        "runtime/tls_files_unusable",
        "runtime_tls_files_unusable",
        "1 while changed keys or certificates can't be used.",
    ),
    Description::gauge(
        "runtime/tls_required",
        "runtime_tls_required",
        "1 if connections without TLS are refused.",
    ),
    Description::gauge(
        "runtime/tls_certificates_required",
        "runtime_tls_certificates_required",
        "1 if clients without a certificate are refused.",
    ),
    Description::counter(
        "runtime/messages_refused",
        "runtime_messages_refused_total",
        "Messages that were refused for their sender's certificate.",
    ),
    Description::counter(
        "runtime/tls_plain_connections",
        "runtime_tls_plain_connections_total",
        "Connections without TLS, in both directions.",
    ),
    Description::gauge(
        "system/load_{window}",
        "system_load",
        "Load average of the machine.",
    ),
    Description::gauge(
        "system/cpus_total",
        "system_cpus",
        "Processors of the machine that are online.",
    ),
    Description::gauge(
        "system/mem_total_bytes",
        "system_memory_bytes",
        "Memory of the machine.",
    ),
    Description::gauge(
        "system/mem_free_bytes",
        "system_memory_free_bytes",
        "Free memory of the machine, without that used for caches.",
    ),
    Description::gauge(
        "system/disk_total_bytes",
        "system_disk_bytes",
        "Size of the file system of the work directory.",
    ),
    Description::gauge(
        "system/disk_free_bytes",
        "system_disk_free_bytes",
        "Space that users other than root can still use in the work directory.",
    ),
    Description::gauge(
        "system/disk_wait_secs",
        "system_disk_wait_seconds",
        "Time for which a small write to the work directory has been waiting.",
    ),
];
