ExUnit.start(capture_log: true, max_cases: 8)

Beamgate.Test.start!(
  services: [Blog, Diary, Notes, Notes.Checked, Teams, Votes, shop: Shop],
  config: [requests: [request_info: [:roles, :assigns], claims: ["tenant"]]]
)
