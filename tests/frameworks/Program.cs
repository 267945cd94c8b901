using LogCluster.Frameworks;
using LogCluster.Frameworks.Applications;

if (args is ["application", var name, var side, var mode, var uri])
{
    var role = new Role(IsWorker: side == "worker", IsSafe: mode == "safe", new Uri(uri));
    await (
        name switch
        {
            "masstransit" => MassTransitApplication.RunAsync(role),
            "wolverine" => WolverineApplication.RunAsync(role),
            "easynetq" => EasyNetQApplication.RunAsync(role),
            _ => throw new InvalidOperationException($"There is no application {name}."),
        }
    );
    return 0;
}

(string Name, Func<Framework, Task<string>> RunAsync)[] trials =
[
    ("logcluster", FeatureTrial.OnLogClusterAsync),
    ("rabbitmq", FeatureTrial.OnRabbitAsync),
    ("kills", KillTrial.RunAsync),
];
string[] names = [.. Framework.All.Select(framework => framework.Name), .. trials.Select(trial => trial.Name)];
if (args.Except(names).Any())
{
    await Console.Error.WriteLineAsync($"Choose any of: {string.Join(' ', names)}");
    return 2;
}

var exitCode = 0;
foreach (var trial in Chosen(trials, trial => trial.Name))
{
    foreach (var framework in Chosen(Framework.All, framework => framework.Name))
    {
        try
        {
            Console.WriteLine($"passed {framework.Name} {trial.Name}: {await trial.RunAsync(framework)}");
        }
        catch (Exception e)
        {
            Console.WriteLine($"FAILED {framework.Name} {trial.Name}: {e.Message}");
            exitCode = 1;
        }
    }
}

return exitCode;

T[] Chosen<T>(T[] all, Func<T, string> nameOf) => Array.FindAll(all, item => args.Contains(nameOf(item))) is [_, ..] some ? some : all;
