package nodecmd
