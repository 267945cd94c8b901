namespace LogCluster.Chaos.Clients;

/// <summary>The clients of a trial, which run from their creation. Disposing ends them at once.</summary>
internal interface ITrialClients : IAsyncDisposable
{
    /// <summary>Completes when they have read all that was written, or have given up.</summary>
    Task StopAsync();
}
