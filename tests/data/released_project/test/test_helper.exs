ExUnit.start()
Beamgate.Test.start!()
