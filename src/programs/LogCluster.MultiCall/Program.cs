return Path.GetFileName(Environment.GetCommandLineArgs()[0]) is "logctl"
    ? await LogCluster.Cli.Logctl.Main(args)
    : await LogCluster.Server.Program.Main(args);
