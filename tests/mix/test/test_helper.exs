ExUnit.start(capture_log: true, max_cases: 8)

Beamgate.Test.start!(
  services: [Notes, shop: Shop],
  config: [requests: [request_info: [:roles, :assigns], claims: ["tenant"]]]
)
