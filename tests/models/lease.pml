/* A model of the protocol in gossip/protocol/lease/ (docs/internals/decisions/0035-leases.md).
 * lease_test.py runs it, and passes the scenario and a mutation in the environment.
 *
 * Checked: no two holders at once, rising tokens, and one successor for each voter list.
 *   A restoration never changes the names in the list.
 *
 * Network: a request that was sent can arrive at any later time, any number of times, or never.
 * Time: there is no clock. `expired[c]` is the last round of holder c whose deadline has passed.
 *   A voter may drop a grant from that moment on. The drift margin guarantees this order.
 *   A release has the same effect as an early deadline.
 *   With `overlaps`, a holder sends round 3 while the replies to round 2 can still count.
 * Restarts: a voter stores its state before it replies, and a restart only lengthens its timers.
 *   A correct restart therefore changes nothing here. A crashed holder or proposer takes no step.
 * Names: there is one. A list waits only for reported grants of that name, and a voter stops
 *   waiting once a holder has renewed it there. Other names can only lengthen the wait.
 *   With `fetches`, the wait also ends once most former voters report the name as free.
 * Tokens: the two holders' tokens are equal or in either order, whatever their queries returned.
 *   That also covers tokens that come from a clock.
 */
#define HOSTS 4
#define BIT(h) (1 << (h))
#define HAS(set, h) (((set) >> (h)) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* Mutations. */
#define RESTART_FORGETS_GRANT 1
#define NO_TOKEN_CHECK 2
#define LATE_RENEWAL 3
#define ANY_RENEWAL_WINS 4
#define NO_VOTER_ID 5
#define NO_FREEZE 6
#define NO_WAIT 7
#define NO_FLOOR 8
#define IGNORE_ACCEPTED 9
#define WAIT_NOT_PASSED_ON 10
#define NO_MIN_GENERATION 11
#define NO_CONFIRMATION 12
#define RESET_WITHOUT_WAIT 13
#define NO_HANDOVER 14
#define RENEWAL_AFTER_ACCEPT 15
#define WAIT_ONLY_FOR_THE_REST 16
#define RENEWAL_OF_UNREPORTED_GRANT 17
#define RETURNED_VOTER_DECIDES 18
#define RESTORATION_OUTLIVES_ITS_LIST 19
#define ONE_REPORT_ENDS_THE_WAIT 20
#define REPORT_OMITS_EARLIER_WAIT 21
#define REPORT_WITHOUT_VOTER_ID 22
#define LATE_REPLY_COUNTS_FOR_THE_RETRY 23

/* What a proposer does. */
#define CHANGE 1
#define FIRST 2
#define RESET 3
/* A change that only replaces the IDs of the `wanted` voters. */
#define RESTORE 4

/* The scenario. Sets of hosts are bit masks. */
hidden byte mutation, members, may_lose, renewals, legacy, fetches, overlaps;
hidden byte task[2], wanted[2];
hidden byte i;

/* List 0 is "none", list 1 exists at the start, and proposer p creates list 2 + p. */
typedef List {
  byte voters;
  byte ids;      /* each voter's `disk` at the time when it was named */
  byte generation, epoch, floor;
  byte wait[2];  /* no new grant until these rounds of the two holders have expired */
  byte reported; /* the holders for which it waits a whole TTL from the time when it is chosen */
  byte successor;
  byte free_at;  /* the voters that had no grant when they adopted the successor */
  bit chosen
}
List list[4];
#define RANK(l) (list[l].generation * 4 + list[l].epoch)
#define MAJORITY(set, l) (2 * COUNT(set) > COUNT(list[l].voters))

typedef Host {
  bit disk;      /* stands for the voter ID: it changes when the disk is lost */
  bit moved;     /* a holder has renewed here during the wait of the list `known` */
  byte known, min_generation, promised, accepted_ballot, accepted;
  byte holder, round, highest  /* the grant; round 0 means none */
}
Host host[HOSTS];
byte losses;

byte token[2], sent[2], won[2], expired[2], acks[2];
byte asked_under[4];  /* the list of holder c's first round at 2 * c, then of its renewals */
byte cleared[2];       /* old voters that agreed to holder c's handover */
byte last_token;

byte phase[2], base[2], value[2], replies[2], best[2], seen_ids[2];
bit saw_list[2];

#define HOLDS(c) (won[c] > expired[c])
#define LIVE(h) (host[h].round > expired[host[h].holder])
#define WAITS(l) (list[l].wait[0] > expired[0] || list[l].wait[1] > expired[1])
#define IS_VOTER(h, l) (HAS(list[l].voters, h) && RANK(l) >= RANK(host[h].known) && \
    (HAS(list[l].ids, h) == host[h].disk || mutation == NO_VOTER_ID) && \
    (host[h].min_generation <= list[l].generation || mutation == NO_MIN_GENERATION))
#define FROZEN(h, l) (host[h].known == l && host[h].promised > 0 && mutation != NO_FREEZE)
#define MINE (2 + p)
#define BALLOT (1 + p)
#define USES_PAXOS (task[p] == CHANGE || task[p] == RESTORE)

inline adopt(h, l) {
  if
  :: RANK(l) > RANK(host[h].known) ->
     host[h].moved = 0;
     host[h].known = l; host[h].promised = 0; host[h].accepted_ballot = 0; host[h].accepted = 0
  :: else
  fi
}

/* ---- holders and voters ---- */

#define UNDER(r) asked_under[2 * c + (r > 1)]
#define MAY_RENEW (sent[c] == 1 && HOLDS(c) && HAS(renewals, c))
#define RETIRED(h, l) (HAS(list[l].voters, h) && HAS(list[l].ids, h) == host[h].disk && \
    (FROZEN(h, l) || RANK(host[h].known) > RANK(l)))
/* A voter of 0.2.0 (`legacy`) stops renewing at its first promise. */
#define STILL_RENEWS(h) (!HAS(legacy, h) && \
    (!host[h].accepted_ballot || mutation == RENEWAL_AFTER_ACCEPT) && \
    (LIVE(h) && host[h].holder == c || mutation == RENEWAL_OF_UNREPORTED_GRANT))
#define MAY_VOTE(h, r) (sent[c] >= r && IS_VOTER(h, UNDER(r)) && \
    (!FROZEN(h, UNDER(r)) || r >= 2 && STILL_RENEWS(h)))
#define HAS_MOVED(h, l) (host[h].moved && host[h].known == l)

inline grant(h, r) {
  adopt(h, UNDER(r));
  host[h].round = (host[h].holder == c -> MAX(host[h].round, r) : r);
  host[h].holder = c;
  host[h].highest = MAX(host[h].highest, token[c]);
  acks[c] = (r < 3 && won[c] < r && expired[c] < r -> acks[c] | BIT(h) : acks[c])
}

#define VOTER_STEPS(h) \
  :: d_step { MAY_VOTE(h, 1) && !expired[c] && !LIVE(h) && \
       (!WAITS(UNDER(1)) || HAS_MOVED(h, UNDER(1))) && \
       (token[c] > MAX(host[h].highest, list[UNDER(1)].floor) || mutation == NO_TOKEN_CHECK) -> \
       grant(h, 1) } \
  :: d_step { MAY_VOTE(h, 2) && \
       (!LIVE(h) || token[c] >= token[host[h].holder] || mutation == ANY_RENEWAL_WINS) -> \
       grant(h, 2); host[h].moved = WAITS(UNDER(2)) } \
  :: d_step { MAY_VOTE(h, 3) && (!LIVE(h) || token[c] >= token[host[h].holder]) -> \
       grant(h, 3); host[h].moved = WAITS(UNDER(3)) } \
  :: d_step { MAY_RENEW && list[UNDER(1)].successor && !HAS(cleared[c], h) && \
       RETIRED(h, UNDER(1)) && (!LIVE(h) || token[c] >= token[host[h].holder]) -> \
       cleared[c] = cleared[c] | BIT(h) }

#define HOLDER_STEPS(l) \
  :: d_step { sent[c] == 0 && list[l].chosen -> sent[c] = 1; UNDER(1) = l } \
  :: d_step { MAY_RENEW && (l == UNDER(1) || l == list[UNDER(1)].successor && \
        (MAJORITY(cleared[c], UNDER(1)) || mutation == NO_HANDOVER)) -> \
       sent[c] = 2; UNDER(2) = l; cleared[c] = 0 }

proctype Holder(byte c) {
end:
  do
  HOLDER_STEPS(1) HOLDER_STEPS(2) HOLDER_STEPS(3)
  VOTER_STEPS(0) VOTER_STEPS(1) VOTER_STEPS(2) VOTER_STEPS(3)
  :: d_step { sent[c] == 1 && MAJORITY(acks[c], UNDER(1)) && acks[c] ->
       assert(!HOLDS(1 - c));
       assert(token[c] > last_token);
       last_token = token[c]; won[c] = 1; acks[c] = 0 }
  :: d_step { overlaps && sent[c] == 2 && won[c] == 1 && HOLDS(c) -> sent[c] = 3 }
  :: d_step { sent[c] >= 2 && MAJORITY(acks[c], UNDER(2)) && acks[c] &&
       (HOLDS(c) || mutation == LATE_RENEWAL) ->
       assert(!HOLDS(1 - c));
       won[c] = (mutation == LATE_REPLY_COUNTS_FOR_THE_RETRY -> sent[c] : 2); acks[c] = 0 }
  :: d_step { expired[c] < sent[c] ->
       expired[c]++; cleared[c] = 0;
       acks[c] = (expired[c] == sent[c] -> 0 : acks[c]);
       for (i : 0 .. HOSTS - 1) {
         if :: !LIVE(i) -> host[i].round = 0; host[i].holder = 0 :: else fi;
         host[i].moved = host[i].moved && WAITS(host[i].known)
       };
       skip }
  od
}

/* ---- proposers ---- */

#define PREPARE 1
#define ACCEPT 2
#define SET_MINIMUM 3
#define CONFIRM 4
#define DONE 5

inline name_voters() {
  list[MINE].voters = wanted[p];
  for (i : 0 .. HOSTS - 1) { list[MINE].ids = list[MINE].ids | (host[i].disk << i) & wanted[p] }
}

/* A host reports its highest token, and how long its grants may last. */
inline report(h) {
  if
  :: mutation != NO_FLOOR ->
     list[MINE].floor = MAX(list[MINE].floor, MAX(host[h].highest, list[host[h].known].floor))
  :: else
  fi;
  if
  :: LIVE(h) && mutation != NO_WAIT && USES_PAXOS ->
     list[MINE].wait[host[h].holder] = MAX(list[MINE].wait[host[h].holder], host[h].round);
     if
     :: !HAS(legacy, h) && mutation != WAIT_ONLY_FOR_THE_REST ->
        list[MINE].reported = list[MINE].reported | BIT(host[h].holder)
     :: else
     fi
  :: else
  fi;
  if
  :: mutation != WAIT_NOT_PASSED_ON && USES_PAXOS ->
     for (i : 0 .. 1) { list[MINE].wait[i] = MAX(list[MINE].wait[i], list[base[p]].wait[i]) }
  :: else
  fi;
  replies[p] = replies[p] | BIT(h)
}

#define MAY_DECIDE(h) ((IS_VOTER(h, base[p]) || \
    mutation == RETURNED_VOTER_DECIDES && HAS(wanted[p], h)) && \
    (host[h].known != base[p] || host[h].promised <= BALLOT))

#define ACCEPTOR_STEPS(h) \
  :: d_step { phase[p] == PREPARE && !HAS(replies[p], h) && MAY_DECIDE(h) -> \
       adopt(h, base[p]); host[h].promised = BALLOT; report(h); \
       if \
       :: host[h].accepted_ballot > best[p] && mutation != IGNORE_ACCEPTED -> \
          best[p] = host[h].accepted_ballot; value[p] = host[h].accepted \
       :: else \
       fi } \
  :: d_step { phase[p] == ACCEPT && !HAS(replies[p], h) && MAY_DECIDE(h) -> \
       adopt(h, base[p]); host[h].promised = BALLOT; host[h].accepted_ballot = BALLOT; \
       host[h].accepted = value[p]; replies[p] = replies[p] | BIT(h) } \
  :: d_step { (phase[p] == SET_MINIMUM || \
        phase[p] == CONFIRM && HAS(seen_ids[p], h) == host[h].disk) && \
       HAS(members & ~replies[p], h) && host[h].min_generation <= list[MINE].generation -> \
       host[h].min_generation = list[MINE].generation; \
       seen_ids[p] = seen_ids[p] | (host[h].disk << h); \
       saw_list[p] = saw_list[p] || host[h].known != 0; \
       report(h) }

#define DISKS (host[0].disk | host[1].disk << 1 | host[2].disk << 2 | host[3].disk << 3)
#define RETURNED(l) ((list[l].ids ^ DISKS) & list[l].voters & wanted[p])
#define NOTICED_IN(l) (mutation == RESTORATION_OUTLIVES_ITS_LIST -> 1 : l)

#define CHANGE_STEP(l) \
  :: d_step { phase[p] == 0 && task[p] == CHANGE && list[l].chosen -> \
       name_voters(); base[p] = l; value[p] = MINE; phase[p] = PREPARE; \
       list[MINE].generation = list[l].generation; list[MINE].epoch = list[l].epoch + 1 } \
  :: d_step { phase[p] == 0 && task[p] == RESTORE && list[l].chosen && RETURNED(NOTICED_IN(l)) -> \
       list[MINE].voters = list[NOTICED_IN(l)].voters; list[MINE].ids = list[l].ids ^ RETURNED(l); \
       base[p] = l; value[p] = MINE; phase[p] = PREPARE; \
       list[MINE].generation = list[l].generation; list[MINE].epoch = list[l].epoch + 1 }

/* Proposer p runs on host p. */
proctype Proposer(byte p) {
end:
  do
  CHANGE_STEP(1) CHANGE_STEP(2) CHANGE_STEP(3)
  ACCEPTOR_STEPS(0) ACCEPTOR_STEPS(1) ACCEPTOR_STEPS(2) ACCEPTOR_STEPS(3)
  :: d_step { phase[p] == PREPARE && MAJORITY(replies[p], base[p]) ->
       phase[p] = ACCEPT; replies[p] = 0; best[p] = 0 }
  :: d_step { phase[p] == ACCEPT && MAJORITY(replies[p], base[p]) ->
       assert(list[base[p]].successor == 0 || list[base[p]].successor == value[p]);
       assert(task[value[p] - 2] != RESTORE || list[value[p]].voters == list[base[p]].voters);
       for (i : 0 .. 1) {
         if :: HAS(list[value[p]].reported, i) -> list[value[p]].wait[i] = sent[i] :: else fi
       };
       list[value[p]].reported = 0;
       list[base[p]].successor = value[p]; list[value[p]].chosen = 1;
       phase[p] = DONE; replies[p] = 0 }
  :: d_step { phase[p] == 0 && (task[p] == FIRST || task[p] == RESET) ->
       name_voters(); list[MINE].generation = 2 + p; phase[p] = SET_MINIMUM }
  :: d_step { phase[p] == SET_MINIMUM && replies[p] == members && mutation != NO_CONFIRMATION ->
       phase[p] = CONFIRM; replies[p] = 0 }
  :: d_step { (phase[p] == CONFIRM || phase[p] == SET_MINIMUM && mutation == NO_CONFIRMATION) &&
       replies[p] == members && host[p].min_generation <= list[MINE].generation ->
       if
       :: (task[p] == RESET || saw_list[p]) && mutation != RESET_WITHOUT_WAIT ->
          /* The longest TTL outlasts every request that was sent so far. */
          list[MINE].wait[0] = sent[0]; list[MINE].wait[1] = sent[1]
       :: else
       fi;
       if
       :: task[p] == RESET && losses > 0 ->
          /* The operator's floor is at least every token that was in use. */
          for (i : 0 .. 1) { list[MINE].floor = MAX(list[MINE].floor, (sent[i] -> token[i] : 0)) }
       :: else
       fi;
       list[MINE].chosen = 1; adopt(p, MINE);
       phase[p] = DONE; replies[p] = 0; seen_ids[p] = 0; saw_list[p] = 0 }
  od
}

/* ---- the former voters' reports of held names ---- */

#define NEXT(l) list[l].successor
#define REPORT_STEP(h, l) \
  :: d_step { fetches && NEXT(l) && WAITS(NEXT(l)) && HAS(list[l].voters & ~legacy, h) && \
       RANK(host[h].known) <= RANK(l) && !LIVE(h) && \
       (HAS(list[l].ids, h) == host[h].disk || mutation == REPORT_WITHOUT_VOTER_ID) && \
       (!WAITS(l) || mutation == REPORT_OMITS_EARLIER_WAIT) -> \
       adopt(h, NEXT(l)); list[l].free_at = list[l].free_at | BIT(h) }
#define REPORT_STEPS(l) REPORT_STEP(0, l) REPORT_STEP(1, l) REPORT_STEP(2, l) REPORT_STEP(3, l) \
  :: d_step { list[l].free_at && \
       (MAJORITY(list[l].free_at, l) || mutation == ONE_REPORT_ENDS_THE_WAIT) -> \
       i = NEXT(l); list[i].wait[0] = 0; list[i].wait[1] = 0; list[l].free_at = 0 }

proctype Reports() {
end:
  do
  REPORT_STEPS(1) REPORT_STEPS(2) REPORT_STEPS(3)
  od
}

/* ---- faults of the environment ---- */

#define DISK_STEPS(h) \
  :: d_step { HAS(may_lose, h) && !host[h].disk -> \
       losses++; host[h].disk = 1; host[h].known = 0; host[h].min_generation = 0; host[h].promised = 0; \
       host[h].accepted_ballot = 0; host[h].accepted = 0; \
       host[h].holder = 0; host[h].round = 0; host[h].highest = 0; host[h].moved = 0 } \
  :: d_step { mutation == RESTART_FORGETS_GRANT && LIVE(h) -> host[h].round = 0 }

proctype Disks() {
end:
  do
  DISK_STEPS(0) DISK_STEPS(1) DISK_STEPS(2) DISK_STEPS(3)
  od
}

init {
  atomic {
    c_code {
      mutation = atoi(getenv("MUTATION")); members = atoi(getenv("MEMBERS"));
      may_lose = atoi(getenv("MAY_LOSE")); renewals = atoi(getenv("RENEWALS"));
      task[0] = atoi(getenv("TASK0")); wanted[0] = atoi(getenv("WANTED0"));
      task[1] = atoi(getenv("TASK1")); wanted[1] = atoi(getenv("WANTED1"));
      legacy = atoi(getenv("LEGACY")); fetches = atoi(getenv("FETCHES"));
      overlaps = atoi(getenv("OVERLAPS"));
      now.list[1].voters = atoi(getenv("VOTERS"));
    };
    list[1].generation = 1;
    list[1].chosen = (list[1].voters != 0);
    /* The holders are interchangeable, except for who may renew. */
    token[0] = 1;
    token[1] = 1;
    if :: skip :: token[1] = 2 :: renewals == 1 || renewals == 2 -> token[0] = 2 fi;
    run Holder(0); run Holder(1); run Proposer(0); run Proposer(1); run Reports(); run Disks()
  }
}
