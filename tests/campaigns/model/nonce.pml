/* The lease with a nonce, which depends on no comparison of two clocks.

WHAT IS MODELLED
  A follower makes a nonce, puts it into a report, and remembers when it was made (M0). The authority
  reads reports, samples issued_at, and signs a beat that names the nonce. All peers are hostile: they
  show the authority any report and the follower any beat, as late as they like. The authority may
  supersede its epoch at any tick. Ticks and steps are those of lease.pml; V ticks are a ttl. There is
  no wall clock in this model, because checking it could only deny more.

  With ENTRIES the follower signs one report for the whole time, and each nonce travels in an entry that
  nobody signs. The peers put any nonce that was made, or one of their own, into the entry of this
  sidecar or of another one, and the authority makes a leaf of it and of that instance's report. The
  authority may also halt this instance at any tick, and makes no leaf with its report from then on. The
  peers hide that order from the follower.

THE RULES, AND THE CODE THAT KEEPS THEM
  deadline = M0 + V, with M0 read on the boot clock when the nonce was made  core/lease/lease.py: grant
  issued_at is sampled after the reports were read                           core/issuer/issuer.py: _on_reports_read
  a lease needs a strictly newer beat                                        core/follower/state.py: is_newer
  a leaf counts only with one of the follower's own reports                  core/follower/delivery/own_leaves.py: find

ASSUMED
  A nonce of 16 or more random bytes can't be guessed, so a beat that names it was signed after it was made.

SHOWN
  late      no request reaches the service under an epoch V or more after issued_at of its last beat
  unfenced  no request reaches the service V or more after the authority has halted the instance
  happened  (to be violated) a request is served under each epoch
*/

#ifndef END
#define END 6
#endif
#ifndef V
#define V 3
#endif
#define NONE 99

#define issued(t) ((beats >> (t)) & 1)
#define made(t) ((nonces >> (t)) & 1)
#define made_by_now(t) (answers[t] <= now)
#define names(t) ((t) < superseded -> 1 : 2)

byte now;                    /* also the boot-time clock: only its differences are used */
int nonces;                  /* bit t: a nonce was made at tick t */
int beats;                   /* bit t: a beat says that it was issued at tick t */
byte answers[END + 1] = NONE; /* beat -> the nonce it names */
byte superseded = END + 1;
byte vouched[3];
bit leased;
byte epoch, deadline;
bit late;
#ifdef ENTRIES
int foreign;                 /* bit t: the leaf of beat t has the report of another instance */
byte halted = NONE;
bit unfenced;
#endif

#if defined(ENTRIES) && !defined(NO_REPORT)
#define is_mine(t) (answers[t] != NONE && !((foreign >> (t)) & 1))
#else
#define is_mine(t) (answers[t] != NONE)
#endif
#ifdef HAPPENS
bit served[3], happened;
#endif

proctype Clock() {
  byte t;
  do
  :: d_step { now < END ->
       now++;
#ifndef FROM_RECEIPT
       /* what gives no lease any more need not be remembered: nonces V ticks old, and their beats */
       nonces = nonces & ~(now >= V -> (2 << (now - V)) - 1 : 0);
       t = 0;
       do
       :: t < now && answers[t] != NONE && answers[t] + V <= now ->
            answers[t] = NONE; beats = beats & ~(1 << t);
#ifdef ENTRIES
            foreign = foreign & ~(1 << t);
#endif
            t++
       :: t < now && !(answers[t] != NONE && answers[t] + V <= now) -> t++
       :: t == now -> break
       od;
       t = 0
#endif
     }
  od
}

/* `it` becomes any tick whose bit is set, or NONE. */
inline any(it, bits) {
  it = now;
  do
  :: (bits >> it) & 1 -> break
  :: it > 0 -> it--
  :: it == 0 -> it = NONE; break
  od
}

proctype Authority() {
  byte nonce = NONE, at = NONE;
  do
#ifdef ISSUED_FIRST
  :: atomic { at == NONE && !issued(now) -> at = now }
  :: atomic { at != NONE ->
       any(nonce, nonces); answers[at] = nonce;
#else
  :: atomic { nonce == NONE && nonces -> any(nonce, nonces) }
#ifdef IN_ADVANCE
  /* A machine that was put back to a snapshot will compute a nonce that the peers have seen. */
  :: atomic { nonce == NONE && now < END -> nonce = now + 1 }
#endif
  :: atomic { nonce != NONE && !issued(now) ->
       at = now; answers[at] = nonce;
#endif
#ifdef ENTRIES
       if
       :: halted == NONE
       :: foreign = foreign | (1 << at)
       :: answers[at] = NONE /* a nonce that a peer has made up */
       fi;
#endif
       beats = beats | (1 << at);
       vouched[names(at)] = at;
       nonce = NONE; at = NONE
     }
  :: atomic { superseded > END && !issued(now) && at == NONE -> superseded = now }
#ifdef ENTRIES
  :: atomic { halted == NONE -> halted = now }
#endif
  od
}

proctype Follower() {
  byte beat = NONE, start;
  byte mark;
  do
  :: atomic { !made(now) -> nonces = nonces | (1 << now) }
  :: atomic { beats >> mark ->
       any(beat, beats);
       if
       :: beat != NONE && beat >= mark && is_mine(beat) && made_by_now(beat) && names(beat) >= epoch ->
#ifdef FROM_RECEIPT
            start = now;
#elif defined(BY_REPORT)
            start = now;
            do
            :: start > answers[beat] && !made(start) -> start--
            :: else -> break
            od;
#else
            start = answers[beat];
#endif
            if
            :: start + V > deadline || names(beat) > epoch ->
                 leased = 1; epoch = names(beat); deadline = start + V; mark = beat + 1
            :: else
            fi
       :: else
       fi;
       beat = NONE; start = 0
     }
  od
}

proctype Gate() {
  do
  :: atomic { leased && now < deadline ->
       late = now >= vouched[epoch] + V;
#ifdef HAPPENS
       served[epoch] = 1;
       happened = served[1] && served[2];
       assert(!happened);
#endif
#if defined(ENTRIES) && !defined(IN_ADVANCE) && !defined(BY_REPORT)
       unfenced = halted != NONE && now >= halted + V;
       assert(!unfenced);
#endif
       assert(!late)
     }
  od
}

init {
  atomic { run Clock(); run Authority(); run Follower(); run Gate() }
}
