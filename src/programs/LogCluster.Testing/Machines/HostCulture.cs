using System.Globalization;

namespace LogCluster.Testing.Machines;

/// <summary>
/// The node is written for the invariant culture, which its program always has. A test may have one with another minus sign, decimal
/// separator or calendar. So all work of a test cluster leaves the culture of its host first.
/// </summary>
internal static class HostCulture
{
    /// <summary>Call it on the thread pool only. It holds for the current work item and for all that this starts.</summary>
    public static void Leave() => CultureInfo.CurrentCulture = CultureInfo.InvariantCulture;
}
