# The usual timeouts, 100 ms for a message and a minute for a test, would depend on the machine's speed.
ExUnit.start(capture_log: true, max_cases: 8, assert_receive_timeout: 60_000, timeout: 180_000)

Beamgate.Test.start!(
  services: [Blog, Diary, Notes, Notes.Checked, Teams, Votes, shop: Shop],
  config: [requests: [request_info: [:roles, :assigns], claims: ["tenant"]]]
)
