ExUnit.start()
Beamgate.Test.start!(services: [Desk], file: "beamgate.yml")
